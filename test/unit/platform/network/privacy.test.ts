/** Connections without certificates: TLS with a secret, and the key of the user without one. */

import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { LEVEL_0_5, LEVEL_0_6 } from '../../../../src/native/format/command/level.ts'
import { FEATURE, Handshake, type HandshakeSettings } from '../../../../src/native/format/wire/handshake.ts'
import { NO_CREDENTIALS } from '../../../../src/platform/network/credentials.ts'
import {
  HANDSHAKE_LIMITS,
  type HandshakeResult,
  shakeHands,
  systemCrypto,
} from '../../../../src/platform/network/handshake.ts'
import { type ConnectOptions, connectChannel } from '../../../../src/platform/network/tcp-channel.ts'
import { type Encryption, encrypt } from '../../../../src/platform/network/tls-of-secret.ts'
import { open } from '../../../../src/platform/open.ts'
import { withSecret } from './certificate-files.ts'
import { closing } from './closing.ts'
import { cleanUp, cleanups, startNode, until } from './nodes.ts'

afterEach(() => {
  vi.unstubAllEnvs()
  cleanUp()
})

const SECRET = 'the first secret, with 32 bytes and more'
const [FIRST, SECOND] = [Buffer.from(SECRET), Buffer.from('the second secret, with 32 bytes and more')]
const TEXT = Buffer.from('a text that nobody else may read')
const CLIENT = { role: 'client', cluster: '', node: '', generation: 0, address: '' } as const
const QUIET = { debug() {}, info() {}, warn() {}, error() {} }
const KINDS = [
  ['a secret', FIRST],
  ['no secret', undefined],
] as const

function newHome(): string {
  const home = mkdtempSync(join(tmpdir(), 'troupe-home-'))
  cleanups.push(() => rmSync(home, { recursive: true }))
  return home
}

function setHome(home: string): void {
  for (const name of ['HOME', 'USERPROFILE']) vi.stubEnv(name, home)
}

async function serve(answer: (socket: Socket) => void, port = 0): Promise<string> {
  const server = createServer((socket) => {
    cleanups.push(() => socket.destroy())
    answer(socket.on('error', () => {}))
  })
  cleanups.push(() => server.close())
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

const portOf = (address: string): number => Number(address.split(':')[1])
const dial = (address: string): Socket => connect(portOf(address), '127.0.0.1').on('error', () => {})

/** Passes all bytes on to an address. `see` may change them. */
function relayTo(address: string, see: (bytes: Buffer) => void): Promise<string> {
  return serve((near) => {
    const far = dial(address)
    near.on('data', see).pipe(far).on('data', see).pipe(near)
  })
}

async function echo(address: string, options: ConnectOptions = {}): Promise<string> {
  const { channel } = await connectChannel(address, options)
  cleanups.push(() => channel.close())
  return new Promise((resolve) => {
    channel.onFrame((frame) => resolve(Buffer.from(frame).toString()))
    channel.send(TEXT)
  })
}

/** Shakes hands as version 0.5.0 does. */
function oldHandshake(socket: Socket, side: Handshake['side'], settings: HandshakeSettings): Promise<HandshakeResult> {
  cleanups.push(() => socket.destroy())
  const handshake = new Handshake(side, { versions: { min: 1, max: 1 }, ...settings }, systemCrypto)
  return new Promise((done) => shakeHands(socket, handshake, HANDSHAKE_LIMITS, done))
}

function serveAsOldNode(secret: Uint8Array | undefined, done: (result: HandshakeResult) => void, port = 0) {
  const self = { role: 'peer', cluster: 'shop', node: 'old', generation: 1, address: '', secret } as const
  return serve((socket) => void oldHandshake(socket, 'listener', self).then(done), port)
}

describe('with a secret', () => {
  test.each([
    ['the same secret', [FIRST], [FIRST]],
    ["the node's second line", [SECOND, FIRST], [FIRST]],
    ["the client's second line", [FIRST], [SECOND, FIRST]],
    ['two lines in another order', [FIRST, SECOND], [SECOND, FIRST]],
  ])('the network does not show what a client and a node exchange with %s', async (_, ofNode, ofClient) => {
    const node = await startNode('a', { credentials: { ...NO_CREDENTIALS, secrets: ofNode } })
    const seen: Buffer[] = []
    const address = await relayTo(node.address, (bytes) => seen.push(bytes))
    const secrets = ofClient.map((secret) => Buffer.from(secret))
    expect(await echo(address, { credentials: { ...NO_CREDENTIALS, secrets } })).toBe(TEXT.toString())
    expect(Buffer.concat(seen).includes(TEXT)).toBe(false)
  })

  test('the network does not show what two nodes exchange', async () => {
    const [a, b] = [await startNode('a', { secret: FIRST }), await startNode('b', { secret: FIRST })]
    const seen: Buffer[] = []
    a.network.dial([await relayTo(b.address, (bytes) => seen.push(bytes))])
    await until(() => expect(a.log).toEqual(['+b@1']))
    a.network.send(b.id, TEXT)
    await until(() => expect(b.frames).toHaveLength(1))
    expect([Buffer.concat(seen).length > 1000, Buffer.concat(seen).includes(TEXT)]).toEqual([true, false])
  })

  test('a handshake fails if the network removes the offer of TLS, also before level 7', async () => {
    const node = await startNode('a', { secret: FIRST })
    const address = await relayTo(node.address, (bytes) => {
      const features = bytes.indexOf('TRPE') + 8
      if (features >= 8) bytes.writeUInt8(bytes.readUInt8(features) & ~FEATURE.privacy, features)
    })
    await expect(echo(address, { credentials: withSecret(FIRST) })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  /** Begins TLS between two sides, and returns the outcomes of the dialer and of the listener. */
  async function outcomesOf(change: Partial<Encryption>): Promise<readonly string[]> {
    const usual = { secret: FIRST, connectionId: new Uint8Array(32) }
    const run = (socket: Socket, encryption: Encryption): Promise<string> =>
      new Promise((resolve) =>
        encrypt(socket.pause(), encryption, (result) => resolve(result instanceof TroupeError ? 'refused' : 'ready')),
      )
    let listener: Promise<string> | undefined
    const socket = dial(
      await serve((accepted) => {
        listener = run(accepted, { ...usual, side: 'listener' })
      }),
    )
    await once(socket, 'connect')
    return [await run(socket, { ...usual, ...change, side: 'dialer' }), (await listener) ?? 'absent']
  }

  test('TLS begins only between sides that have the same secret and come from the same handshake', async () => {
    expect(await outcomesOf({})).toEqual(['ready', 'ready'])
    expect(await outcomesOf({ secret: SECOND })).toEqual(['refused', 'refused'])
    expect((await outcomesOf({ connectionId: new Uint8Array(32).fill(1) }))[1]).toBe('refused')
  })

  test('a node does not serve a client that goes on without TLS', async () => {
    const node = await startNode('a', { secret: FIRST })
    const socket = dial(node.address)
    await oldHandshake(socket, 'dialer', { ...CLIENT, secret: FIRST, userKey: () => FIRST })
    socket.resume().write(TEXT)
    await closing(socket)
    expect(node.network.counters).toMatchObject({ clients: 0, refused: 1 })
  })
})

describe('without a secret', () => {
  test.each([
    ['another key', newHome],
    ['no home folder', () => join(newHome(), 'absent')],
  ])('a client with %s is refused, and the error names the file and the remedy', async (_, homeOfClient) => {
    const node = await startNode('a')
    // Each side reads its key when the hello of the other arrives.
    const homes = [newHome(), homeOfClient()]
    const address = await relayTo(node.address, () => setHome(homes.shift() ?? newHome()))
    await expect(echo(address)).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringMatching(/only its own user.*\.troupe-http-key.*TROUPE_SECRET/),
    })
    expect(await echo(node.address)).toBe(TEXT.toString())
  })

  test('a node that cannot keep the key of its user opens no port, unless it has a secret', async () => {
    setHome(join(newHome(), 'absent'))
    const options = { engine: 'inline', listen: '127.0.0.1:0', logger: QUIET } as const
    await expect(open(options)).rejects.toMatchObject({ code: 'INSECURE', message: expect.stringContaining('HOME') })
    await (await open({ ...options, secret: SECRET })).close()
  })

  test('a node refuses a key that all users can read, except on Windows, where files have no such mode', async () => {
    const home = newHome()
    setHome(home)
    const start = async () => (await open({ engine: 'inline', listen: '127.0.0.1:0', logger: QUIET })).close()
    await start()
    chmodSync(join(home, '.troupe-http-key'), 0o644)
    expect(await start().catch(({ code }) => code)).toBe(process.platform === 'win32' ? undefined : 'INSECURE')
  })
})

describe.each(KINDS)('beside version 0.5.0, with %s', (_, secret) => {
  const credentials = withSecret(secret)
  const options = { engine: 'inline', logger: QUIET, ...(secret && { secret: SECRET }) } as const
  const UPGRADE = { code: 'VERSION_SKEW', message: expect.stringContaining('upgrade it to Troupe 0.6.0') }

  test('a node serves an old client until level 7, and then disconnects it and tells it to upgrade', async () => {
    const node = await startNode('a', { credentials })
    node.network.sawLevel(LEVEL_0_5)
    const socket = dial(node.address)
    expect(await oldHandshake(socket, 'dialer', { ...CLIENT, secret })).toMatchObject({ type: 'accepted' })
    await echo(node.address, { credentials })
    node.network.sawLevel(LEVEL_0_6)
    node.network.sawLevel(LEVEL_0_5)
    await closing(socket.resume())
    expect(node.clients.map((channel) => channel.send(TEXT))).toEqual([false, true])
    expect(await oldHandshake(dial(node.address), 'dialer', { ...CLIENT, secret })).toMatchObject({ error: UPGRADE })
  })

  test('at level 7, a node also refuses a client without privacy that claims the new protocol version', async () => {
    const node = await startNode('a', { credentials })
    node.network.sawLevel(LEVEL_0_6)
    const client = { ...CLIENT, secret, versions: { min: 1, max: 2 } }
    expect(await oldHandshake(dial(node.address), 'dialer', client)).toMatchObject({ error: UPGRADE })
  })

  test('a node connects to an old node only until level 7', async () => {
    const node = await startNode('a', { credentials })
    node.network.dial([await serveAsOldNode(secret, () => {})])
    await until(() => expect(node.log).toEqual(['+old@1']))
    node.network.sawLevel(LEVEL_0_6)
    await until(() => expect(node.refusals).toEqual([UPGRADE.message]))
    expect(node.log).toEqual(['+old@1', '-old'])
  })

  test('a new cluster refuses an old client from its start', async () => {
    await using troupe = await open({ ...options, listen: '127.0.0.1:0' })
    const address = (await troupe.cluster.status()).members[0]?.address ?? ''
    expect(await oldHandshake(dial(address), 'dialer', { ...CLIENT, secret })).toMatchObject({ error: UPGRADE })
  })

  test('a client that has seen level 7 refuses an old node at the same address', async () => {
    const node = await open({ ...options, listen: '127.0.0.1:0' })
    const address = (await node.cluster.status()).members[0]?.address ?? ''
    const { engine: _engine, ...ofClient } = options
    await using client = await open({ ...ofClient, connect: [address] })
    const map = client.map(defineMap('cards'))
    await expect.poll(() => client.cluster.status()).toMatchObject({ level: LEVEL_0_6 })
    await map.set('ann', 1)
    await node.close()
    const results: HandshakeResult[] = []
    await serveAsOldNode(secret, (result) => results.push(result), portOf(address))
    await until(() => expect(results[0]).toBeDefined())
    expect(results[0]).toMatchObject({ error: UPGRADE })
    await expect.poll(() => map.get('ann', { timeout: 20 }).catch(String)).toEqual(UPGRADE.message)
    await expect(connectChannel(address, { credentials })).resolves.toMatchObject({ peer: { node: 'old' } })
  })
})
