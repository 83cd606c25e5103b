import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { etcd } from '../../../../src/adapter/etcd/etcd.ts'
import { kafka } from '../../../../src/adapter/kafka/kafka.ts'
import { nats } from '../../../../src/adapter/nats/nats.ts'
import { addressOf, addTlsFiles } from '../../../../src/adapter/postgres/connection/address.ts'
import { postgres } from '../../../../src/adapter/postgres/postgres.ts'
import { rabbitmq } from '../../../../src/adapter/rabbitmq/rabbitmq.ts'
import { redis } from '../../../../src/adapter/redis/redis.ts'
import type { Connection } from '../../../../src/contract/contract.ts'

/** The first byte of a handshake of TLS. */
const HANDSHAKE = 0x16
const INFO = `INFO ${JSON.stringify({ proto: 1, version: '2.11.0', tls_available: false })}\r\n`

afterEach(() => void vi.unstubAllEnvs())

/** Returns the first bytes that a driver sends to a server; none if it hangs up before. */
async function firstBytes(make: (host: string) => Connection, greeting = ''): Promise<Buffer> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const driver = make(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  const connected = driver.connect?.({}).catch(() => {})
  const [socket] = (await once(server, 'connection')) as [Socket]
  onTestFinished(async () => {
    server.close()
    socket.destroy()
    await Promise.all([driver.close(), connected])
  })
  socket.write(greeting)
  return new Promise((resolve) =>
    socket
      .once('data', resolve)
      .on('error', () => {})
      .once('close', () => resolve(Buffer.of())),
  )
}

describe('a driver that is asked for TLS', { tags: 'long' }, () => {
  test.each<[string, (host: string) => Connection]>([
    ['Redis by `tls`', (host) => redis(`redis://${host}`, { tls: {} })],
    ['Redis by a parameter', (host) => redis(`redis://${host}?ssl=true`)],
    ['Redis by its second address', (host) => redis([`redis://${host}`, `rediss://${host}`])],
    ['a Sentinel by `tls`', (host) => redis(`redis://${host}`, { tls: {}, sentinel: { name: 'main' } })],
    ['etcd by `tls`', (host) => etcd(`http://${host}`, { tls: {} })],
    ['etcd by a parameter', (host) => etcd(`http://${host}?tls=true`)],
    ['RabbitMQ by its scheme', (host) => rabbitmq(`amqps://${host}`)],
    ['RabbitMQ by a parameter', (host) => rabbitmq(`amqp://${host}?cacertfile=ca.pem`)],
    ['Kafka by `tls`', (host) => kafka({ brokers: [host], tls: {} })],
  ])('begins with a handshake: %s', async (_, make) => {
    expect((await firstBytes(make))[0]).toBe(HANDSHAKE)
  })

  test.each(['tls://HOST', 'https://HOST', 'nats://HOST?tls=true'])(
    'sends nothing to NATS without TLS: %s',
    async (url) => {
      const make = (host: string): Connection => nats(url.replace('HOST', host), { token: 'secret', durability: 'os' })
      expect(String(await firstBytes(make, INFO))).toBe('')
    },
  )

  test('asks PostgreSQL for TLS if the address requires channel binding', async () => {
    const request = await firstBytes((host) => postgres(`postgres://app:secret@${host}/shop?channel_binding=require`))
    expect(request.toString('hex')).toBe('0000000804d2162f')
  })

  test.each([3, 5])('sends no password by the method %i to PostgreSQL without channel binding', async (method) => {
    let got = ''
    const server = createServer((socket) => {
      socket.once('data', () =>
        socket.write(
          Buffer.of(82, 0, 0, 0, method === 3 ? 8 : 12, 0, 0, 0, method, ...(method === 3 ? [] : [1, 2, 3, 4])),
        ),
      )
      socket.once('data', () => socket.on('data', (bytes) => (got += bytes))).on('error', () => {})
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const driver = postgres(`postgres://app:secret@127.0.0.1:${port}/shop?sslmode=disable&channel_binding=require`)
    await expect(driver.connect?.({})).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await driver.close()
    await once(server.close(), 'close')
    expect(got).toBe('')
  })

  test('a parameter that turns TLS off asks for none', async () => {
    expect((await firstBytes((host) => redis(`redis://${host}?ssl=false`)))[0]).not.toBe(HANDSHAKE)
  })
})

test.each([
  ['requiressl=1', {}],
  ['tls=true', {}],
  ['sslMode=require', {}],
  ['', { PGSSLMODE: 'verify_full' }],
  ['channel_binding=prefer', { PGSSLMODE: 'require' }],
  ['', { PGCHANNELBINDING: 'require' }],
  ['', { PGREQUIRESSL: '1' }],
  ['', { PGSSLROOTCERT: 'system' }],
  ['ssl=true', { PGSSLMODE: 'disable' }],
  ['sslrootcert=ca.pem', { PGSSLMODE: 'no-verify' }],
])('PostgreSQL with the query "%s" and the variables %o is encrypted and checked', (query, variables) => {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value)
  expect(addressOf(`postgres://db/shop?${query}`, undefined).tls).toEqual({})
})

test.each(['', 'sslnegotiation=postgres', 'channel_binding=prefer', 'sslmode=disable&sslrootcert=ca.pem'])(
  'PostgreSQL with the query "%s" is not encrypted',
  (query) => expect(addressOf(`postgres://db/shop?${query}`, undefined).tls).toBeFalsy(),
)

test('PostgreSQL ignores the variables of a client certificate that does not exist, as libpq does', async () => {
  vi.stubEnv('PGSSLCERT', '/absent/postgresql.crt')
  vi.stubEnv('PGSSLKEY', '/absent/postgresql.key')
  expect(addressOf('postgres://db/shop', undefined).tls).toBeUndefined()
  await expect(addTlsFiles({}, addressOf('postgres://db/shop?sslmode=require', undefined))).resolves.toBeUndefined()
})

test('`tls: false` comes before the variables of libpq', () => {
  vi.stubEnv('PGSSLROOTCERT', 'system')
  expect(addressOf('postgres://db/shop', false).tls).toBe(false)
})
