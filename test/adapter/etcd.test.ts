import { createServer } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { METHODS } from '../../src/adapter/etcd/api.ts'
import { EtcdClient } from '../../src/adapter/etcd/client.ts'
import { type EtcdDriver, type EtcdOptions, etcd } from '../../src/adapter/etcd/etcd.ts'
import { EtcdLeases } from '../../src/adapter/etcd/lease.ts'
import { EtcdLocks } from '../../src/adapter/etcd/locks.ts'
import { EtcdKeys } from '../../src/adapter/etcd/names.ts'
import type { Fields } from '../../src/adapter/etcd/protobuf.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { TroupeError } from '../../src/base/error.ts'
import { open } from '../../src/platform/open.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll, until } from '../process/os-process.ts'
import { conform } from './conform.ts'
import { outlasting } from './denial.ts'
import { EtcdServer, hasEtcd } from './etcd-server.ts'
import { closedPort, listening, ODD_PASSWORD, silentServer } from './hosted.ts'
import { WeakLine } from './weak-line.ts'

const notes = defineMap<string>('notes')
/** The facets of a driver that etcd does not support. */
const LACKED: readonly Lack[] = [
  'maps.setFeed',
  ...(['expiry', 'atomics'] as const),
  ...(['queues', 'queueAdmin', 'messages', 'flows', 'schedules'] as const),
  ...(['topics', 'topicAdmin', 'peers', 'eventualMaps', 'registers', 'transactions', 'nodes'] as const),
  'maps.changedKeys',
]

/** Loses the answer to its second transaction, which is the one that takes a free lock. */
class ForgetfulClient extends EtcdClient {
  #transactions = 0

  get hasForgotten(): boolean {
    return this.#transactions >= 2
  }

  override async send(...[method, request, signal]: Parameters<EtcdClient['send']>): Promise<Fields> {
    const answer = await super.send(method, request, signal)
    if (method !== METHODS.transaction || ++this.#transactions !== 2) return answer
    throw new TroupeError('OUTCOME_UNKNOWN', 'the answer was lost', { details: { operationId: 'a' } })
  }
}

afterAll(endAll)

test.each([[['Status']], [['Status', 'MemberList']]])(
  'a program opens and is healthy on a release of etcd that lets only root call %j',
  async (forRoot) => {
    const mock = createHttp2Server().on('stream', (stream: ServerHttp2Stream, { ':path': path = '' }) => {
      stream.on('error', () => {}).resume()
      if (forRoot.some((method) => path.endsWith(`/${method}`))) {
        const refusal = { ':status': 200, 'grpc-status': '7', 'grpc-message': 'etcdserver: permission denied' }
        stream.respond(refusal, { endStream: true })
        return
      }
      stream.respond({ ':status': 200 }, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
      // A message that has only an empty header.
      stream.end(Uint8Array.of(0, 0, 0, 0, 2, 0x0a, 0))
    })
    await using troupe = await open({ driver: etcd(`http://${await listening(mock)}`) })
    expect(await troupe.health({ timeout: 60_000 })).toEqual({ isReady: true, isWritable: true, reasons: [] })
  },
)

describe.skipIf(!hasEtcd)('the etcd driver with the least rights (these tests are skipped without etcd)', () => {
  const login = { username: 'app', password: ODD_PASSWORD }
  let server: EtcdServer
  let driver: EtcdDriver
  beforeAll(async () => {
    server = await EtcdServer.start('--bcrypt-cost', '4')
    server.control('user', 'add', 'root:secret')
    server.control('user', 'grant-role', 'root', 'root')
    server.control('user', 'add', 'app', '--new-user-password', ODD_PASSWORD)
    const lines = blocks('docs/reference/engines/etcd.md', 'text').join('').trim().split('\n')
    for (const line of lines) server.control(...line.split(' ').slice(1))
    server.control('auth', 'enable')
    driver = etcd(server.address, login)
  })
  afterAll(async () => {
    await driver?.close()
    await server?.end()
  })

  conform({ driver: () => driver, connect: () => etcd(server.address, login), lacked: LACKED })

  test('a program of this user is healthy, and one with another prefix is refused', async () => {
    await using troupe = await open({ driver: etcd(server.address, login) })
    expect(await troupe.health({ timeout: 60_000 })).toEqual({ isReady: true, isWritable: true, reasons: [] })
    const other = open({ driver: etcd(server.address, { ...login, prefix: 'other/' }) })
    await expect(other).rejects.toMatchObject({ code: 'FORBIDDEN' })
  })
})

describe.skipIf(!hasEtcd)('the etcd driver (these tests are skipped without etcd)', () => {
  let server: EtcdServer
  let driver: EtcdDriver
  beforeAll(async () => {
    server = await EtcdServer.start()
    driver = etcd(server.address)
  })
  afterAll(async () => {
    await driver?.close()
    await server?.end()
  })

  test('a clear comes after the writes that were called before it', async () => {
    const writes = Array.from({ length: 10 }, (_, at) => driver.maps.set('cleared', 'a', Uint8Array.of(at), {}))
    await Promise.all([...writes, driver.maps.clear?.('cleared', {})])
    expect((await driver.maps.get('cleared', 'a', {})).value).toBeUndefined()
  })

  test('a watch from a revision that etcd has compacted ends with COMPACTED', async () => {
    const { revision } = await driver.maps.set('compacted', 'a', new Uint8Array(1), {})
    await driver.maps.set('compacted', 'a', new Uint8Array(2), {})
    const last = await driver.maps.set('compacted', 'a', new Uint8Array(3), {})
    server.control('compact', `${last.revision}`)
    const changes = driver.watches.watch('compacted', { from: '', until: '' }, { from: revision })
    await expect(changes[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  test('calls and watches leave a member of etcd that has no leader', async () => {
    // Without `hasleader`, such a member lets a request wait.
    const cutOff = createHttp2Server().on('stream', (stream: ServerHttp2Stream, { hasleader }) => {
      stream.on('error', () => {}).resume()
      const refusal = { ':status': 200, 'grpc-status': '14', 'grpc-message': 'etcdserver: no leader' }
      if (hasleader === 'true') stream.respond(refusal, { endStream: true })
    })
    await new Promise<void>((resolve) => cutOff.listen(0, '127.0.0.1', resolve))
    const addresses = [`http://127.0.0.1:${(cutOff.address() as AddressInfo).port}`, server.address]
    const [writer, watcher] = [etcd(addresses), etcd(addresses)]
    onTestFinished(async () => {
      await Promise.all([writer.close(), watcher.close()])
      cutOff.close()
    })
    const { revision } = await writer.maps.set('cut', 'a', new Uint8Array(1), {})
    const changes = watcher.watches.watch('cut', { from: '', until: '' }, { from: revision - 1n })
    expect((await changes[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'a' })
  })

  test('a scan shows each binary key of another program in etcd once', async () => {
    for (let byte = 0xc0; byte < 0xe0; byte++) {
      const key = Buffer.concat([Buffer.from('troupe/maps/binary/'), Buffer.of(byte)]).toString('base64')
      await fetch(`${server.address}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key, value: 'AQc=' }) })
    }
    const keys: string[] = []
    for await (const { key } of driver.maps.scan('binary', { from: '', until: '' }, { reverse: false, limit: 100 }))
      keys.push(key)
    expect([keys.length, new Set(keys).size]).toEqual([32, 32])
    expect((await driver.maps.get('binary', keys[7] ?? '', {})).value).toEqual(Uint8Array.of(1, 7))
  })
})

describe.skipIf(!hasEtcd)('failures of etcd (these tests are skipped without etcd)', () => {
  const ends: (() => unknown)[] = []
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
  })

  async function start(...words: readonly string[]): Promise<EtcdServer> {
    const server = await EtcdServer.start(...words)
    ends.push(() => server.end())
    return server
  }

  async function connect(address: string, options?: EtcdOptions) {
    const troupe = await open({ driver: etcd(address, options) })
    ends.push(() => troupe.close())
    return troupe
  }

  test('a watch and a call that waits for a lock survive a kill and a restart of etcd', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    const seen: string[] = []
    const controller = new AbortController()
    ends.push(() => controller.abort())
    const watching = (async () => {
      for await (const { key } of troupe.map(notes).watch({ signal: controller.signal })) seen.push(key)
    })()
    watching.catch(() => {})
    const held = await troupe.lock('nightly', { ttl: 60_000 })
    const waiting = troupe.lock('nightly', { timeout: 60_000 })
    await server.kill()
    await server.restart()
    await troupe.map(notes).set('after', 'the restart')
    await until(() => seen.includes('after'))
    await held.release()
    expect((await waiting).token).toBeGreaterThan(held.token)
  })

  test("if etcd's answer to a lock request is lost, the lock that etcd has granted is released", async () => {
    const server = await start()
    const client = new ForgetfulClient([new URL(server.address)], {})
    const keeper = new EtcdLeases(client, new EtcdKeys('troupe/'))
    ends.push(async () => {
      await keeper.close()
      client.close()
    })
    const locks = new EtcdLocks(client, new EtcdKeys('troupe/'), keeper)
    const options = { ttl: 60_000, lockDelay: 60_000, wait: true, permits: 1, of: 1, value: new Uint8Array(0) }
    const hold = await locks.acquire('nightly', { ...options, timeout: 10_000 })
    expect(client.hasForgotten).toBe(true)
    expect(hold.lost.aborted).toBe(false)
  })

  test('a lock holder that etcd does not answer any more knows that its lock is lost before another process gets it', async () => {
    const server = await start()
    const line = await WeakLine.to(server.address)
    ends.push(() => line.close())
    const [weak, other] = [await connect(line.address), await connect(server.address)]
    const lock = await weak.lock('nightly', { ttl: 2000 })
    line.silence()
    const next = await other.lock('nightly', { timeout: 60_000 })
    expect(lock.signal.aborted).toBe(true)
    expect(next.token).toBeGreaterThan(lock.token)
  })

  test('a lock and a lease of etcd are lost right after a long pause, before any timer has run', async () => {
    const troupe = await connect((await start()).address)
    const [lock, lease] = [await troupe.lock('nightly', { ttl: 2000 }), await troupe.lease({ ttl: 2000 })]
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000)
    expect([lock.signal.reason, lease.signal.reason]).toMatchObject([{ code: 'LEASE_LOST' }, { code: 'LEASE_LOST' }])
  })

  test('a watch whose connection to etcd has fallen silent continues over another connection, and misses no change', async () => {
    const server = await start()
    const line = await WeakLine.to(server.address)
    ends.push(() => line.close())
    const [weak, other] = [await connect(line.address), await connect(server.address)]
    const changes = weak.map(notes).watch()[Symbol.asyncIterator]()
    const first = changes.next()
    await until(async () => {
      await other.map(notes).set('before', 'it')
      return Promise.race([first.then(() => true), sleep(20, false)])
    })
    line.silence()
    await other.map(notes).set('meanwhile', 'a change')
    const keys: (string | undefined)[] = [(await first).value?.key]
    while (keys.at(-1) !== 'meanwhile') keys.push((await changes.next()).value?.key)
    expect(keys.filter((key) => key !== 'before')).toEqual(['meanwhile'])
    await changes.return?.()
  })

  test('`open` rejects if etcd refuses the password, and calls and watches log in again when their login has expired', async () => {
    const server = await start('--auth-token-ttl', '2')
    server.control('user', 'add', 'root:secret')
    server.control('user', 'grant-role', 'root', 'root')
    server.control('auth', 'enable')
    const refused = open({ driver: etcd(server.address, { username: 'root', password: 'guess' }) })
    await expect(refused).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await expect(open({ driver: etcd(server.address) })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    let logins = 0
    const password = (): string => {
      logins++
      return 'secret'
    }
    const troupe = await connect(server.address, { username: 'root', password })
    const line = await WeakLine.to(server.address)
    ends.push(() => line.close())
    const watcher = await connect(line.address, { username: 'root', password: 'secret' })
    const changes = watcher.map(notes).watch({ from: 0n })[Symbol.asyncIterator]()
    await troupe.map(notes).set('first', 'note')
    await changes.next()
    const before = logins
    await until(async () => {
      await sleep(2500)
      await troupe.map(notes).set('a', 'note')
      return logins > before
    })
    // The token of the watcher is older, so it has expired too.
    line.cut()
    await troupe.map(notes).set('last', 'note')
    while ((await changes.next()).value?.key !== 'last');
  })

  test('a program opens while one member of etcd is down and another one hangs', async () => {
    const [server, silent] = [await start(), await silentServer()]
    const driver = etcd([`http://${await closedPort()}`, `http://${silent}`, server.address])
    ends.push(() => driver.close())
    await expect(driver.connect?.({ timeout: 60_000 })).resolves.toBeUndefined()
  })

  test('a watch in etcd outlasts a denial, and reports it', async () => {
    const server = await start('--bcrypt-cost', '4')
    const root = (words: string): string => server.control('--user', 'root:secret', ...words.split(' '))
    const steps = [
      'user add root:secret',
      'user add app:secret',
      'user grant-role root root',
      'user grant-role app root',
    ]
    for (const words of [...steps, 'auth enable']) server.control(...words.split(' '))
    const line = await WeakLine.to(server.address)
    ends.push(() => line.close())
    const survivors = await outlasting({
      loops: ['watch'],
      denied: etcd(line.address, { username: 'app', password: 'secret' }),
      other: etcd(server.address, { username: 'root', password: 'secret' }),
      deny() {
        root('user revoke-role app root')
        // etcd checks the rights of a watch only when it begins.
        line.cut()
      },
      allow: () => root('user grant-role app root'),
    })
    expect(survivors).toEqual(['watch'])
  })

  test('`open` rejects if nobody answers at the address of etcd, and if another program answers there', async () => {
    const other = createServer((_, response) => response.end('hello'))
    await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve))
    const address = `http://127.0.0.1:${(other.address() as AddressInfo).port}`
    const code = expect.stringMatching(/^(UNREACHABLE|UNSUPPORTED)$/)
    await expect(open({ driver: etcd(address) })).rejects.toMatchObject({ code })
    other.closeAllConnections()
    await new Promise((resolve) => other.close(resolve))
    await expect(open({ driver: etcd(address) })).rejects.toMatchObject({ code: 'UNREACHABLE' })
  })
})
