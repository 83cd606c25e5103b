import { createServer } from 'node:http'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { Deadline, NatsClient } from '../../src/adapter/nats/client.ts'
import { type NatsOptions, nats } from '../../src/adapter/nats/nats.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, freePorts, until } from '../process/os-process.ts'
import { CertificateFolder } from '../unit/platform/network/certificate-files.ts'
import { closedPort, failureOf, listening, ODD_PASSWORD, silentServer, warning } from './hosted.ts'
import { hasNats, NatsServer, type NatsServerOptions } from './nats-server.ts'

const jobs = defineQueue<string>('jobs', { order: 'none' })
const events = defineTopic<string>('events', { partitions: 2 })

afterAll(endAll)

async function start(options?: NatsServerOptions): Promise<NatsServer> {
  const server = await NatsServer.start(options)
  onTestFinished(() => server.end())
  return server
}

async function connect(address: string, options?: NatsOptions) {
  const driver = nats(address, { durability: 'os', ...options })
  // On a busy machine, the first connection can take longer than `open` waits.
  await driver.connect?.({ timeout: 60_000 })
  const troupe = await open({ driver })
  onTestFinished(() => troupe.close())
  return troupe
}

/** Sends a message with and one without a delay to a worker, and a record to a group. */
async function useEverything(troupe: Awaited<ReturnType<typeof connect>>): Promise<void> {
  const done: string[] = []
  const worker = troupe.queue(jobs).work(({ value }) => void done.push(value), { concurrency: 50 })
  await troupe.queue(jobs).send('now')
  await troupe.queue(jobs).send('later', { delay: 100 })
  await troupe.topic(events).publish('event')
  for await (const batch of troupe.topic(events).subscribe({ group: 'g', from: 'earliest' })) {
    done.push(...batch.records.map(({ value }) => value))
    await batch.commit()
    break
  }
  await until(() => done.length === 3)
  await worker.drain()
  expect(done.sort()).toEqual(['event', 'later', 'now'])
}

/** Returns the address of a monitoring port of a cluster of three. */
async function monitorOf(id: string, isSynced = true): Promise<string> {
  const page = { server_id: id, jetstream: { config: { sync_always: isSynced } }, meta_cluster: { cluster_size: 3 } }
  return `http://${await listening(createServer((_, response) => response.end(JSON.stringify(page))))}`
}

describe.skipIf(!hasNats)('hosted NATS (these tests are skipped without nats-server)', () => {
  test('a program at a leaf node uses the JetStream of the hub by its `domain`', async () => {
    const [port] = await freePorts(1)
    const hub = await start({ jetstream: ['domain: hub'], lines: [`leafnodes { listen: "127.0.0.1:${port}" }`] })
    const remotes = `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`
    const leaf = await start({ jetstream: ['enabled: false'], lines: [remotes] })
    const failure = (domain: string) => expect.poll(() => failureOf(nats(leaf.address, { durability: 'os', domain })))
    await failure('hub').toBeUndefined()
    await failure('other').toContain('`domain`')
    await useEverything(await connect(leaf.address, { domain: 'hub' }))
    expect((await hub.ask('STREAM.NAMES')).total).toBe(3)
  })

  test('a topic that is larger than a new `maxBytes` loses no record when its retention changes', async () => {
    const server = await start()
    const before = (await connect(server.address)).topic(events)
    for (let count = 0; count < 20; count++) await before.publish('x'.repeat(10_000))
    const changed = defineTopic<string>('events', { partitions: 2, maxRecords: 1000 })
    await (await connect(server.address, { maxBytes: 100_000 })).topic(changed).publish('last')
    expect(await server.ask('STREAM.INFO.troupe-topics-events')).toMatchObject({ state: { messages: 21 } })
  })

  describe('in an account with limits', () => {
    const login = { username: 'app', password: ODD_PASSWORD }
    const limits =
      'max_mem: 0, max_file: 10MB, max_bytes_required: true, disk_max_stream_bytes: 1MB, max_ack_pending: 10'
    const startLimited = (more = 'max_streams: 10'): Promise<NatsServer> =>
      start({
        jetstream: ['limits { max_request_batch: 5, duplicate_window: 30s }'],
        lines: [
          `accounts { A { jetstream { ${limits}, ${more} }, users: [{ user: app, password: "${ODD_PASSWORD}" }] } }`,
        ],
      })

    test('calls and workers name `maxBytes` if it is missing or too high', async () => {
      const { address } = await startLimited()
      const refusal = { code: 'UNSUPPORTED', message: expect.stringContaining('`maxBytes`') }
      for (const options of [login, { ...login, maxBytes: 2_000_000 }]) {
        const troupe = await connect(address, options)
        await expect(troupe.queue(jobs).send('a')).rejects.toMatchObject(refusal)
        await expect(troupe.queue(jobs).work(() => undefined).ended).rejects.toMatchObject(refusal)
        await expect(troupe.topic(events).publish('a')).rejects.toMatchObject(refusal)
      }
    })

    test('with `maxBytes` everything works, and a full queue or topic rejects instead of losing data', async () => {
      const troupe = await connect((await startLimited()).address, { ...login, maxBytes: 100_000 })
      await useEverything(troupe)
      const fill = async (add: (value: string) => Promise<unknown>): Promise<void> => {
        for (let count = 0; count < 20; count++) await add('x'.repeat(10_000))
      }
      await expect(fill((value) => troupe.queue(jobs).send(value))).rejects.toMatchObject({ code: 'FULL' })
      await expect(fill((value) => troupe.topic(events).publish(value))).rejects.toMatchObject({ code: 'FULL' })
    })

    test('a worker warns while the account allows no further stream', async () => {
      const troupe = await connect((await startLimited('max_streams: 1')).address, { ...login, maxBytes: 100_000 })
      await troupe.topic(events).publish('a')
      const warned = warning('TROUPE_NATS')
      troupe.queue(jobs).work(() => undefined)
      expect(await warned).toContain('`max_streams`')
    })
  })

  test('the health names the subject if a worker may do everything but ask for messages', async () => {
    const permissions = '{ publish: { deny: "$JS.API.CONSUMER.MSG.NEXT.>" } }'
    const server = await start({
      lines: [`authorization { users: [{ user: app, password: b, permissions: ${permissions} }] }`],
    })
    const troupe = await connect(server.address, { username: 'app', password: 'b' })
    troupe.queue(defineQueue('short', { order: 'none', lease: 1000 })).work(() => undefined)
    await expect.poll(async () => (await troupe.health()).reasons.join()).toContain('CONSUMER.MSG.NEXT')
  })

  test('a program opens with a warning while one server of three is down or hangs, and still checks the others', async () => {
    const { address } = await start()
    const [first, second] = [await monitorOf('a'), await monitorOf('b')]
    for (const away of [await closedPort(), await silentServer()]) {
      const warned = warning('TROUPE_NATS')
      const driver = nats([`nats://${away}`, address], { monitor: [`http://${away}`, first, second] })
      expect(await failureOf(driver, 60_000)).toBeUndefined()
      expect(await warned).toContain(away)
    }
    const down = `http://${await closedPort()}`
    const failure = (...monitor: string[]) => expect.poll(() => failureOf(nats(address, { monitor }), 60_000))
    await failure(down, first, await monitorOf('c', false)).toContain('`sync_interval: always`')
    await failure(down, first).toContain('all 3 servers')
    await failure(down).toContain('does not answer')
  })

  test('over TLS, the driver moves on to a server that it knows only by its IP address', async () => {
    const folder = new CertificateFolder()
    onTestFinished(() => folder.remove())
    const { tlsCertificate, tlsKey } = folder.write('server', { hosts: ['localhost'] })
    const ports = await freePorts(2)
    const startAt = (port: number | undefined): Promise<NatsServer> =>
      start({
        jetstream: ['enabled: false'],
        lines: [
          `tls { cert_file: "${tlsCertificate}", key_file: "${tlsKey}" }`,
          `cluster { name: c, listen: "127.0.0.1:${port}", routes: ["nats://127.0.0.1:${ports[0]}"] }`,
        ],
      })
    const [first, second] = [await startAt(ports[0]), await startAt(ports[1])]
    await until(async () =>
      (await (await fetch(`${first.monitor}/varz`)).text()).includes(new URL(second.address).host),
    )
    const client = new NatsClient([first.address.replace('127.0.0.1', 'localhost')], {
      tls: { ca: folder.authority.certificate },
    })
    onTestFinished(() => client.close())
    const { connection } = await client.connect(new Deadline({ timeout: 60_000 }))
    // The server names the others only after its answer to the handshake.
    await connection.flush()
    await first.kill()
    await connection.closed()
    const next = await client.connect(new Deadline({ timeout: 60_000 }))
    expect(second.address).toContain(next.connection.getServer())
  })
})
