import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { type OpenOptions, open } from '../../../src/entry/index.ts'
import { freePorts, main, OsProcess, troupe } from '../os-process.ts'
import { probes, type Stage, scenario } from '../stage.ts'
import { listeningAddresses } from './sockets.ts'

const SECRET = 'the secret of a closed cluster, 32 bytes'
const WRONG_SECRET = 'a wrong secret for a closed cluster, 32 bytes'
const LOOPBACK = '0100007F'

/** Resolves with the received text when the other side has closed the connection. */
function closed(socket: Socket): Promise<string> {
  let text = ''
  socket.on('data', (bytes) => {
    text += bytes.toString('latin1')
  })
  socket.on('error', () => undefined)
  return new Promise((resolve) => {
    socket.on('close', () => resolve(text))
  })
}

async function onlyLoopbackByDefault(stage: Stage, directory: string): Promise<void> {
  const [port = 0] = await freePorts(1)
  const start = (listen: string) => [main, 'start', '--data-dir', join(directory, 'alone'), '--listen', listen]
  const refused = await new OsProcess(process.execPath, start(`0.0.0.0:${port}`)).ended
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringMatching(/INSECURE[\s\S]*secret/) })
  const node = new OsProcess(process.execPath, start(`127.0.0.1:${port}`), { TROUPE_SECRET: SECRET })
  await node.says('listens on')
  expect(listeningAddresses(node.pid)).toEqual([LOOPBACK])
  stage.measure('replayMs', await replay(port), 5000)
  expect(node.stderr).toContain('UNAUTHENTICATED')
  expect(node.stderr).not.toContain(SECRET)
  await node.end()
}

/** Records what a client sends, sends it again, and returns how long the node takes to refuse it. */
async function replay(port: number): Promise<number> {
  const sent: Buffer[] = []
  const recorder = createServer((near) => {
    const far = connect(port, '127.0.0.1')
    near.on('data', (bytes: Buffer) => sent.push(bytes)).pipe(far)
    far.pipe(near)
    for (const socket of [near, far]) socket.on('error', () => undefined)
  })
  const [recorderPort = 0] = await freePorts(1)
  recorder.listen(recorderPort, '127.0.0.1')
  const client = await open({ connect: [`127.0.0.1:${recorderPort}`], secret: SECRET })
  await client.map(probes).set('k', 'v')
  await client.close()
  recorder.close()
  const began = performance.now()
  const socket = connect(port, '127.0.0.1')
  socket.write(Buffer.concat(sent))
  expect(await closed(socket)).toContain('UNAUTHENTICATED')
  return performance.now() - began
}

scenario(
  'strangers',
  'strangers stay outside: each is refused within seconds, named in the log without a secret, and disturbs nobody',
  async (stage) => {
    const directory = mkdtempSync(join(tmpdir(), 'troupe-sockets-'))
    stage.afterwards(() => rmSync(directory, { recursive: true }))
    await onlyLoopbackByDefault(stage, directory)

    const folder = (name: string): string => join(directory, name)
    await troupe(['certificates', '--directory', folder('ours')])
    await troupe(['certificates', '--directory', folder('foreign')])
    cpSync(folder('ours'), folder('expired'), { recursive: true })
    await troupe(['certificates', '--directory', folder('expired'), '--for', '1s'])
    await sleep(1000)
    const files = (certificate: string, name: string) => ({
      tlsAuthority: join(folder('ours'), 'authority.pem'),
      tlsCertificate: join(folder(certificate), `${name}.pem`),
      tlsKey: join(folder(certificate), `${name}-key.pem`),
    })
    const { tlsAuthority, tlsCertificate, tlsKey } = files('ours', 'localhost')
    const environment = {
      TROUPE_SECRET: SECRET,
      TROUPE_TLS_AUTHORITY: tlsAuthority,
      TROUPE_TLS_CERTIFICATE: tlsCertificate,
      TROUPE_TLS_KEY: tlsKey,
    }
    const cluster = await stage.cluster({
      environmentOf: () => environment,
      client: { ...files('ours', 'client'), secret: SECRET },
    })
    const client = await cluster.client()
    const load = stage.load(client, { workers: 2 })
    const [address = ''] = cluster.addresses
    const port = Number(address.split(':')[1])

    const refused = async (options: OpenOptions): Promise<void> => {
      const stranger = open({ connect: [address], ...files('ours', 'client'), secret: SECRET, ...options })
      await expect(stranger).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    }
    const strangers: Readonly<Record<string, () => Promise<unknown>>> = {
      wrongSecret: () => refused({ secret: WRONG_SECRET }),
      foreignCertificate: () => refused({ ...files('foreign', 'client'), tlsAuthority }),
      expiredCertificate: () => refused({ ...files('expired', 'client'), tlsAuthority }),
      withoutTls: async () => {
        const socket = connect(port, '127.0.0.1')
        socket.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')
        await closed(socket)
      },
    }
    for (const [name, knock] of Object.entries(strangers)) {
      const began = performance.now()
      await knock()
      stage.measure(`${name}Ms`, performance.now() - began, 5000)
    }
    const log = cluster.names.map((name) => cluster.process(name).stderr).join('')
    expect(log).toContain('UNAUTHENTICATED')
    for (const secret of [SECRET, WRONG_SECRET]) expect(log).not.toContain(secret)
    expect(log).not.toContain('NODE_LOST')
    expect(await stage.finish(load, client)).toEqual({ failed: [], unknown: 0 })
  },
)
