import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { createSecureContext } from 'node:tls'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { LEVEL_0_5, LEVEL_0_6 } from '../../../../src/native/format/command/level.ts'
import { Handshake } from '../../../../src/native/format/wire/handshake.ts'
import { readCertificates, type TlsFiles } from '../../../../src/platform/network/certificate.ts'
import {
  CredentialFiles,
  type CredentialSettings,
  type Credentials,
  NO_CREDENTIALS,
} from '../../../../src/platform/network/credentials.ts'
import { HANDSHAKE_LIMITS, type HandshakeResult, systemCrypto } from '../../../../src/platform/network/handshake.ts'
import { isClosedUnanswered, ParallelDial } from '../../../../src/platform/network/parallel-dial.ts'
import { connectChannel } from '../../../../src/platform/network/tcp-channel.ts'
import { TcpNetwork } from '../../../../src/platform/network/tcp-network.ts'
import type { LogReport } from '../../../../src/telemetry/log/event.ts'
import { CertificateFolder, newAuthority } from './certificate-files.ts'
import { closing } from './closing.ts'

let folder: CertificateFolder
const cleanups: (() => void)[] = []
beforeEach(() => {
  folder = new CertificateFolder()
})
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup()
  folder.remove()
})

const NOTHING: CredentialSettings = {
  secret: undefined,
  secretFile: undefined,
  tlsCertificate: undefined,
  tlsKey: undefined,
  tlsAuthority: undefined,
}

async function load(settings: Partial<CredentialSettings>, log: LogReport[] = []): Promise<CredentialFiles> {
  const credentials = await CredentialFiles.load({ ...NOTHING, ...settings }, { add: (event) => void log.push(event) })
  cleanups.push(() => credentials.close())
  return credentials
}

interface Node {
  readonly network: TcpNetwork
  readonly address: string
  readonly peers: string[]
  readonly refusals: string[]
  readonly strangers: string[]
}

async function startNode(name: string, credentials: Credentials): Promise<Node> {
  const refusals: string[] = []
  const strangers: string[] = []
  const network = await TcpNetwork.bind({
    listen: '127.0.0.1:0',
    credentials,
    random: new SeededRandom(1),
    refused: (_, error) => refusals.push(`${error.code}: ${error.message}`),
    refusedStranger: (from, error) => strangers.push(`${from} ${error.code}: ${error.message}`),
  })
  cleanups.push(() => network.close())
  const peers: string[] = []
  network.onPeer({
    connected: (peer) => peers.push(`+${peer}`),
    disconnected: (peer) => peers.push(`-${peer}`),
    frame: () => {},
  })
  network.onClient((channel) => channel.onFrame((frame) => channel.send(frame)))
  network.start({ cluster: 'shop', node: name as NodeId, generation: 1 })
  return { network, address: network.address ?? '', peers, refusals, strangers }
}

/** Starts a node with this certificate, or with one for nodes. */
const startWith = async (files: TlsFiles = folder.write('n1')): Promise<Node> => startNode('n1', await load(files))

const until = (check: () => void): Promise<void> => vi.waitFor(check, { timeout: 50_000, interval: 5 })

/** Whether a node answers a frame of a new client. */
async function outcomeOf(address: string, credentials: Credentials): Promise<'served' | 'dropped'> {
  const { channel } = await connectChannel(address, { credentials })
  cleanups.push(() => channel.close())
  return new Promise((resolve) => {
    channel.onFrame(() => resolve('served'))
    channel.onClose(() => resolve('dropped'))
    channel.send(new Uint8Array([1]))
  })
}

async function echo(address: string, credentials: Credentials): Promise<Uint8Array> {
  const { channel } = await connectChannel(address, { credentials })
  cleanups.push(() => channel.close())
  return new Promise((resolve) => {
    channel.onFrame(resolve)
    channel.send(new Uint8Array([1, 2, 3]))
  })
}

describe('connections with certificates', () => {
  test('a node serves a client before 0.6.0 until level 7, and then disconnects it and tells it to upgrade', async () => {
    const node = await startWith()
    const { tls } = await load(folder.write('client'))
    const connectOld = (): Promise<[Socket, HandshakeResult]> =>
      new Promise((resolve) => {
        const self = { role: 'client', cluster: '', node: '', generation: 0, address: '' } as const
        const handshake = () => new Handshake('dialer', { ...self, versions: { min: 1, max: 1 } }, systemCrypto)
        new ParallelDial(node.address, { handshake, tls, limits: HANDSHAKE_LIMITS, done: (...end) => resolve(end) })
      })
    node.network.sawLevel(LEVEL_0_5)
    const [socket, result] = await connectOld()
    cleanups.push(() => socket.destroy())
    expect(result.type).toBe('accepted')
    const closed = closing(socket.on('error', () => {}).resume())
    node.network.sawLevel(LEVEL_0_6)
    const error = { code: 'VERSION_SKEW', message: expect.stringContaining('upgrade it to Troupe 0.6.0') }
    expect((await connectOld())[1]).toMatchObject({ error })
    await closed
    expect(await outcomeOf(node.address, { ...NO_CREDENTIALS, tls })).toBe('served')
  })

  test('two nodes and a client with certificates of one authority connect, and frames of all sizes arrive', {
    tags: 'long',
  }, async () => {
    const [a, b] = await Promise.all(['a', 'b'].map(async (name) => startNode(name, await load(folder.write(name)))))
    if (a === undefined || b === undefined) throw new Error('two nodes have started')
    a.network.dial([b.address])
    await until(() => expect([a.peers, b.peers]).toEqual([['+b'], ['+a']]))
    const client = await load(folder.write('client', { hosts: ['client'], isForNodes: false }))
    const { channel } = await connectChannel(a.address, { credentials: client })
    cleanups.push(() => channel.close())
    const frames = [0, 1, 65_000, 65_536, 3_000_000].map((length) => new Uint8Array(length).fill(length & 255))
    const received: Uint8Array[] = []
    channel.onFrame((frame) => received.push(frame.slice()))
    for (const frame of frames) expect(channel.send(frame)).toBe(true)
    await until(() => expect(received).toHaveLength(frames.length))
    expect(frames.every((frame, at) => Buffer.compare(frame, received[at] ?? frame.subarray(1)) === 0)).toBe(true)
  })

  test('with TLS, the text that a client and a node exchange cannot be found in the bytes on the network', async () => {
    const node = await startWith()
    const text = new TextEncoder().encode('a text that nobody else may read')
    const seen: Uint8Array[] = []
    const relay = createServer((near) => {
      const far = connect(Number(node.address.split(':')[1]), '127.0.0.1')
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        from.on('error', () => {}).on('close', () => to.destroy())
        from.on('data', (bytes: Uint8Array) => seen.push(bytes) && to.write(bytes))
      }
    }).listen(0, '127.0.0.1')
    cleanups.push(() => relay.close())
    await once(relay, 'listening')
    const bound = relay.address()
    const address = `127.0.0.1:${typeof bound === 'object' ? bound?.port : 0}`
    const { channel } = await connectChannel(address, { credentials: await load(folder.write('client')) })
    cleanups.push(() => channel.close())
    const reply = new Promise<Uint8Array>((resolve) => channel.onFrame((frame) => resolve(frame.slice())))
    channel.send(text.slice())
    expect(await reply).toEqual(text)
    const all = Buffer.concat(seen)
    expect([all.length > 1_000, all.includes(Buffer.from(text)), all.includes('shop')]).toEqual([true, false, false])
  })

  test("a client accepts a node whose certificate contains the node's name, and refuses it if only other names are in it", async () => {
    const byName = await startWith(folder.write('by-node-name', { hosts: ['n1'] }))
    const other = await startWith(folder.write('other', { hosts: ['n2', '10.0.0.1', 'fd00::1:2'] }))
    const client = await load(folder.write('client'))
    expect(await echo(byName.address, client)).toHaveLength(3)
    await expect(echo(other.address, client)).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringMatching(
        /'other' of node 'n1' is valid for the names 'DNS:n2, IP Address:10\.0\.0\.1.*127\.0\.0\.1.*'n1'/,
      ),
    })
  })
})

describe('a refusal names the certificate, the reason and the remedy', () => {
  const refused = async (files: TlsFiles | undefined): Promise<string> => {
    const node = await startWith()
    const credentials = files === undefined ? NO_CREDENTIALS : await load(files)
    const error = await echo(node.address, credentials).catch((reason: unknown) => reason)
    expect(error).toMatchObject({ code: 'UNAUTHENTICATED' })
    expect(await echo(node.address, await load(folder.write('right')))).toHaveLength(3)
    return String(error)
  }

  test('the refusal of an expired certificate names the certificate, the reason and the remedy', async () => {
    const message = await refused(folder.write('old', { days: [-20, -1] }))
    expect(message).toMatch(/'old' of the client expired on \d{4}-\d\d-\d\d \d\d:\d\d UTC: replace its files/)
  })

  test('the refusal of a certificate that is not valid yet names the certificate, the reason and the remedy', async () => {
    const message = await refused(folder.write('early', { days: [1, 20] }))
    expect(message).toMatch(/'early' of the client is not valid before .*: check the clocks/)
  })

  test('a client with a certificate of another authority is refused, and the error names both and the option to change', async () => {
    const ours = folder.authority
    folder.authority = newAuthority('theirs')
    const foreign = folder.issue('stranger')
    folder.authority = ours
    const message = await refused(folder.put('stranger', foreign))
    expect(message).toMatch(/'stranger' of the client was issued by 'theirs', which `tlsAuthority` does not contain/)
  })

  test('a client without a certificate is refused, and the error names the options to set', async () => {
    expect(await refused(undefined)).toContain('the node accepts only TLS, and the client uses none: set `tlsCert')
  })

  test('a client with a certificate is told that the node uses no TLS', async () => {
    const node = await startNode('n1', NO_CREDENTIALS)
    await expect(echo(node.address, await load(folder.write('client')))).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringContaining('does not use TLS: set `tlsCertificate`'),
    })
  })

  test('a node with the certificate of a client is refused by the other nodes', async () => {
    const forClients = { hosts: ['b', '127.0.0.1'], isForNodes: false }
    const [a, b] = [
      await startNode('a', await load(folder.write('a'))),
      await startNode('b', await load(folder.write('b', forClients))),
    ]
    a.network.dial([b.address])
    b.network.dial([a.address])
    await until(() => expect([a.refusals.length, b.refusals.length]).toEqual([1, 1]))
    for (const { refusals } of [a, b])
      expect(refusals[0]).toMatch(/UNAUTHENTICATED.*'b' of node 'b' lacks the purpose "TLS server"/)
    expect([a.peers, b.peers]).toEqual([[], []])
  })
})

test('a client whose connection ends before TLS is told that the node may be starting', async () => {
  const network = await TcpNetwork.bind({
    listen: '127.0.0.1:0',
    credentials: await load(folder.write('n1')),
    random: new SeededRandom(1),
  })
  cleanups.push(() => network.close())
  const error = await echo(network.address ?? '', await load(folder.write('client'))).catch((reason: unknown) => reason)
  expect(isClosedUnanswered(error)).toBe(true)
})

test('a node reports a refused stranger with the reason, and at most one a minute', async () => {
  const node = await startWith()
  for (let at = 0; at < 3; at++) await expect(echo(node.address, NO_CREDENTIALS)).rejects.toThrow('only TLS')
  expect(node.strangers).toEqual([expect.stringContaining('127.0.0.1 UNAUTHENTICATED: the node accepts only TLS')])
})

test('nodes whose certificates have expired start, and connect as soon as they have new files', {
  tags: 'long',
}, async () => {
  const names = ['a', 'b']
  const credentials = await Promise.all(names.map((name) => load(folder.write(name, { days: [-20, -1] }))))
  const nodes = await Promise.all(credentials.map((each, at) => startNode(names[at] ?? '', each)))
  for (const { network } of nodes) network.dial(nodes.map(({ address }) => address))
  // Each node also dials itself, because the list of members contains it.
  await until(() => expect(nodes.map(({ refusals }) => refusals.length)).toEqual([2, 2]))
  expect(nodes[0]?.refusals[0]).toMatch(/the certificate '[ab]' of node '[ab]' expired on 20/)
  for (const name of names) folder.write(name)
  for (const each of credentials) await each.review()
  await until(() => expect(nodes.map(({ peers }) => peers)).toEqual([['+b'], ['+a']]))
})

test('silent connections and broken TLS do not keep others out', async () => {
  const node = await startWith()
  const port = Number(node.address.split(':')[1])
  const sockets = Array.from({ length: 50 }, (_, at) => {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    if (at % 2 === 0) socket.write(Uint8Array.of(0x16, 3, 1, 0, 4, 1, 2, 3, 4))
    return socket
  })
  await Promise.all(sockets.map((socket) => once(socket, 'connect')))
  expect(await echo(node.address, await load(folder.write('client')))).toHaveLength(3)
  for (const socket of sockets) socket.destroy()
})

describe('open connections', () => {
  const FIRST = 'the first secret, with 32 bytes and more'
  const SECOND = 'the second secret, with 32 bytes and more'

  test('while the secret of a cluster is changed, connections are opened again with the new one, and end if the other side lacks it', async () => {
    const write = (name: string, ...secrets: readonly string[]): string => folder.file(name, secrets.join('\n'))
    const files = ['a', 'b', 'client'].map((name) => load({ secretFile: write(name, FIRST) }))
    const [ofA, ofB, ofClient] = await Promise.all(files)
    if (ofA === undefined || ofB === undefined || ofClient === undefined) throw new Error('three files are loaded')
    const [a, b] = [await startNode('a', ofA), await startNode('b', ofB)]
    a.network.dial([b.address])
    await until(() => expect(b.peers).toEqual(['+a']))
    const { channel } = await connectChannel(a.address, { credentials: ofClient })
    const ended = new Promise<void>((resolve) => channel.onClose(() => resolve()))

    write('a', SECOND, FIRST)
    await ofA.review()
    await ended
    await until(() => expect(b.peers).toEqual(['+a', '-a', '+a']))
    expect(await echo(a.address, ofClient)).toHaveLength(3)
    await until(() => expect(a.network.formerSecret).toEqual({ nodes: ['b'], clients: 1 }))

    write('b', SECOND, FIRST)
    await ofB.review()
    await until(() => expect(a.network.formerSecret).toEqual({ nodes: [], clients: 1 }))
    await until(() => expect(b.peers).toEqual(['+a', '-a', '+a', '-a', '+a']))

    write('a', SECOND)
    await ofA.review()
    expect(a.network.formerSecret).toBeUndefined()
    await expect(echo(a.address, ofClient)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    write('client', SECOND)
    await ofClient.review()
    expect(await echo(a.address, ofClient)).toHaveLength(3)
    expect(b.peers).toHaveLength(5)
  })

  test('a client whose secret changes during its handshake connects with the new one', async () => {
    const node = await startNode('a', await load({ secretFile: folder.file('a', `${SECOND}\n${FIRST}`) }))
    const [first, second] = [Buffer.from(FIRST), Buffer.from(SECOND)]
    const credentials = { ...NO_CREDENTIALS, secrets: [first] }
    const echoed = echo(node.address, credentials)
    credentials.secrets = [second, first]
    await echoed
    await until(() => expect(node.network.formerSecret).toEqual({ nodes: [], clients: 0 }))
  })

  test.each(['removed', 'made the former one'])(
    'a node drops a connection whose secret was %s during the handshake',
    async (change) => {
      const [first, second] = [Buffer.from(FIRST), Buffer.from(SECOND)]
      const later = change === 'removed' ? [second] : [second, first]
      let reads = 0
      const changing = Object.defineProperty({ ...NO_CREDENTIALS }, 'secrets', {
        get: () => (reads++ === 0 ? [first] : later),
      })
      const node = await startNode('a', changing)
      reads = 0
      expect(await outcomeOf(node.address, { ...NO_CREDENTIALS, secrets: [first] })).toBe('dropped')
    },
  )

  test.each(['node', 'client'])(
    'a connection is not used if the %s has got another authority during the handshake',
    async (side) => {
      const [node, client] = [await load(folder.write('n1')), await load(folder.write('client'))]
      folder.authority = newAuthority('new')
      const later = await readCertificates(folder.write('later'))
      const changing = side === 'node' ? node : client
      const { address } = await startNode(
        'n1',
        Object.defineProperty({ ...NO_CREDENTIALS, tls: node.tls }, 'secrets', {
          // A node reads its secrets when TLS is ready, and its own handshake begins.
          get() {
            changing.tls?.use(later)
            return []
          },
        }),
      )
      expect(await outcomeOf(address, client).catch(() => 'dropped')).toBe('dropped')
    },
  )

  test('when the certificate authority changes, connections open again, and at no step do two nodes refuse each other', {
    tags: 'long',
  }, async () => {
    const names = ['a', 'b']
    const credentials = await Promise.all(names.map((name) => load(folder.write(name))))
    const nodes = await Promise.all(credentials.map((each, at) => startNode(names[at] ?? '', each)))
    const [a, b] = nodes
    a?.network.dial([b?.address ?? ''])
    await until(() => expect(nodes.map(({ peers }) => peers.at(-1))).toEqual(['+b', '+a']))
    const former = folder.authority
    const issued = names.map((name) => folder.issue(name))
    folder.authority = newAuthority('new')
    const both = `${former.certificate}${folder.authority.certificate}`
    const steps = [
      (at: number) => issued[at] && folder.put(names[at] ?? '', issued[at], both),
      (at: number) => folder.put(names[at] ?? '', folder.issue(names[at] ?? ''), both),
      (at: number) => folder.file(`${names[at]}-authority.pem`, folder.authority.certificate),
    ]
    for (const [number, step] of steps.entries()) {
      for (const at of [0, 1]) {
        step(at)
        await credentials[at]?.review()
        // The first and the last step change the authority, so the connection ends at once.
        expect(nodes[at]?.peers.at(-1)?.startsWith('-')).toBe(number !== 1)
        await until(() => expect(nodes.map(({ peers }) => peers.at(-1))).toEqual(['+b', '+a']))
      }
    }
    expect(nodes.flatMap(({ refusals }) => refusals)).toEqual([])
    expect(nodes.map(({ network }) => network.counters.refused)).toEqual([0, 0])
  })
})

test.each<[string, (text: string) => string | Buffer]>([
  ['a byte order mark and CRLF', (text) => `\ufeff${text.replaceAll('\n', '\r\n')}`],
  ['UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['comments, blank lines and indented lines', (text) => `# staging\n\n${text.replace(/^/gm, '  ')}\n`],
])('certificates may be saved with %s', async (_, saved) => {
  const files = folder.write('n1')
  const { all } = await readCertificates(files)
  for (const file of Object.values(files)) writeFileSync(file, saved(readFileSync(file, 'utf8')))
  const read = await readCertificates(files)
  expect(read.all).toEqual(all)
  expect(() => createSecureContext({ cert: read.certificate, key: read.key, ca: read.authority })).not.toThrow()
})
