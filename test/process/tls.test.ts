import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { ProcessCluster } from './cluster.ts'
import { Load } from './load.ts'
import { troupe, until } from './os-process.ts'

const FIRST = 'the first secret, with 32 bytes and more'
const SECOND = 'the second secret, with 32 bytes and more'
const NODES = ['n1', 'n2', 'n3']

let directory: string
let cluster: ProcessCluster

const file = (name: string): string => join(directory, name)
const secrets = (name: string, ...lines: readonly string[]): void => writeFileSync(file(name), lines.join('\n'))
const variables = (certificate: string, secretFile: string): Readonly<Record<string, string>> => ({
  TROUPE_TLS_AUTHORITY: file('authority.pem'),
  TROUPE_TLS_CERTIFICATE: file(`${certificate}.pem`),
  TROUPE_TLS_KEY: file(`${certificate}-key.pem`),
  TROUPE_SECRET_FILE: file(secretFile),
})

/** Waits until each node has reported an event this many times. */
async function reported(code: string, times: number, names: readonly string[] = NODES): Promise<void> {
  await until(() => names.every((name) => cluster.process(name).stderr.split(`[${code}]`).length > times))
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-tls-'))
  await troupe(['certificates', '--directory', directory])
  for (const name of [...NODES, 'client']) secrets(name, FIRST)
  cluster = await ProcessCluster.start({
    environmentOf: (name) => variables('localhost', name),
    client: {
      tlsAuthority: file('authority.pem'),
      tlsCertificate: file('client.pem'),
      tlsKey: file('client-key.pem'),
      secretFile: file('client'),
    },
  })
})
afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true, force: true })
})

test('three nodes with certificates serve clients of the same authority, and say what is wrong with other certificates', async () => {
  const connected = ['--connect', cluster.addresses.join(',')]
  const get = ['map', 'get', 'm', 'k', ...connected]
  expect(await troupe(['map', 'set', 'm', 'k', 'v', ...connected], variables('client', 'client'))).toMatchObject({
    code: 0,
  })
  const { TROUPE_TLS_AUTHORITY = '', TROUPE_TLS_CERTIFICATE = '', TROUPE_TLS_KEY = '' } = variables('client', 'client')
  const flags = ['--tls-authority', TROUPE_TLS_AUTHORITY, '--tls-certificate', TROUPE_TLS_CERTIFICATE]
  const more = ['--tls-key', TROUPE_TLS_KEY, '--secret-file', file('client')]
  expect(await troupe([...get, ...flags, ...more])).toMatchObject({ code: 0, stdout: 'v\n' })

  const plain = await troupe(get, { TROUPE_SECRET: FIRST })
  expect(plain).toMatchObject({ code: 1, stdout: '' })
  expect(plain.stderr).toMatch(/UNAUTHENTICATED.*the node accepts only TLS.*set `tlsCertificate`/)

  expect(NODES.map((name) => cluster.process(name).stderr).join('')).toMatch(
    /\[UNAUTHENTICATED\].*refused a connection from 127\.0\.0\.1: the node accepts only TLS/,
  )

  const others = join(directory, 'others')
  await troupe(['certificates', '--directory', others])
  const theirs = { TROUPE_TLS_CERTIFICATE: join(others, 'client.pem'), TROUPE_TLS_KEY: join(others, 'client-key.pem') }
  const foreign = await troupe(get, { ...variables('client', 'client'), ...theirs })
  expect(foreign).toMatchObject({ code: 1, stdout: '' })
  expect(foreign.stderr).toMatch(
    /UNAUTHENTICATED.*the certificate 'client' of the client was issued by 'test authority/,
  )

  const mismatching = await troupe(get, { ...variables('client', 'client'), TROUPE_TLS_KEY: file('localhost-key.pem') })
  expect(mismatching).toMatchObject({ code: 2, stdout: '' })
  expect(mismatching.stderr).toMatch(/INVALID_ARGUMENT.*must be the key of the certificate in .*client\.pem/)
})

test('nodes use a new certificate without a restart, and `troupe doctor` names a certificate that expires soon', async () => {
  const client = await cluster.client()
  const map = client.map(defineMap('m'))
  await map.set('before', 1)
  await troupe(['certificates', '--directory', directory, '--for', '10m'])
  await reported('CERTIFICATE_CHANGED', 1)
  const { serialNumber } = new X509Certificate(readFileSync(file('localhost.pem')))
  for (const address of cluster.addresses) {
    const socket = connect({ port: Number(address.split(':')[1]), host: '127.0.0.1', rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    expect(socket.getPeerX509Certificate()?.serialNumber).toBe(serialNumber)
    socket.destroy()
  }
  expect(await map.get('before')).toMatchObject({ value: 1 })
  const doctor = await troupe(
    ['doctor', '--json', '--connect', cluster.addresses.join(',')],
    variables('client', 'client'),
  )
  const { problems } = JSON.parse(doctor.stdout)
  const codes: string[] = problems.map(({ code }: { code: string }) => code)
  expect(codes.filter((code) => code.startsWith('CERTIFICATE'))).toEqual(NODES.map(() => 'CERTIFICATE_EXPIRES'))
})

test('the secret of a cluster can be changed while programs write, without a restart, a failed call or a lost write', async () => {
  const [writer, reader] = [await cluster.client(), await cluster.client()]
  const load = new Load(writer)
  const late = { ...variables('client', 'late') }
  secrets('late', FIRST)
  const doctor = ['doctor', '--json', '--connect', cluster.addresses.join(',')]
  for (const name of NODES) {
    const before = load.acknowledgedWrites
    secrets(name, SECOND, FIRST)
    await reported('SECRET_CHANGED', 1, [name])
    await until(() => load.acknowledgedWrites > before + 100)
  }
  const { stdout } = await troupe(doctor, late)
  expect(stdout).toMatch(/FORMER_SECRET.*clients? of n\d still use the former secret/)
  secrets('client', SECOND, FIRST)
  await until(async () => !(await troupe(doctor, variables('client', 'client'))).stdout.includes('FORMER_SECRET'))
  for (const name of NODES) secrets(name, SECOND)
  await reported('SECRET_CHANGED', 2)
  const refused = await troupe(['status', '--connect', cluster.addresses.join(',')], late)
  expect(refused.stderr).toContain('UNAUTHENTICATED')
  const { failed, unknown, lost, verdict, acknowledgedWrites } = await load.finish(reader)
  expect({ failed, unknown, lost, verdict }).toMatchObject({
    failed: [],
    unknown: 0,
    lost: [],
    verdict: { verdict: 'linearizable' },
  })
  expect(acknowledgedWrites).toBeGreaterThan(300)
})
