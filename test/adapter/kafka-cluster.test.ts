import { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } from 'kafkajs'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { type KafkaOptions, kafka } from '../../src/adapter/kafka/kafka.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import { isTroupeError } from '../../src/base/error.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, until } from '../process/os-process.ts'
import { KafkaFront, type Service } from './kafka-front.ts'
import { CLUSTER, hasKafka, KafkaServer, ODD_PASSWORD, PASSWORD } from './kafka-server.ts'

const LONG_TIMEOUT = { timeout: 300_000 }
const [FORBIDDEN, INVALID_CONFIG, INVALID_REQUEST, POLICY_VIOLATION] = [31, 40, 42, 44]

const CONFLUENT: Service = {
  refuse: (replicas) => (replicas === 3 ? undefined : [POLICY_VIOLATION, 'Topic replication factor must be 3']),
  brokerSettingsError: FORBIDDEN,
}

/** The versions up to request 22 are from a user's report of 2022, and the others those of Kafka 2.8. */
const MSK_SERVERLESS: Service = {
  versions: rangesOf(
    '0:7-9 1:10-12 2:5-6 3:7-11 8:6-8 9:5-7 10:2-3 11:4-7 12:2-4 13:2-4 14:2-5',
    '15:2-5 16:2-4 17:1-1 18:2-3 19:3-7 20:3-6 22:1-4 32:0-4 36:0-2 42:0-2',
  ),
  refuse: (_, settings) =>
    settings.includes('min.insync.replicas') ? [INVALID_CONFIG, 'not configurable'] : undefined,
  brokerSettingsError: INVALID_REQUEST,
}

/** As the source of version 24.3 has it. */
const REDPANDA: Service = {
  versions: rangesOf(
    '0:0-7 1:4-11 2:0-4 3:0-8 8:1-8 9:1-7 10:0-3 11:0-6 12:0-4 13:0-4 14:0-4 15:0-5',
    '16:0-4 17:0-1 18:0-3 19:0-6 20:0-5 21:0-2 22:0-3 32:0-4 35:0-2 36:0-2 42:0-2',
  ),
  texts: { [CLUSTER]: 'redpanda.1', 'min.insync.replicas': 'write.caching' },
}

/** The rights of each user: the operation, and the name of a topic or, with `@`, of a group. `*` ends a prefix. */
const RIGHTS: Readonly<Record<string, readonly (readonly [keyof typeof AclOperationTypes, string])[]>> = {
  writer: [
    ['WRITE', 'least'],
    ['CREATE', 'least'],
  ],
  reader: [
    ['READ', 'least'],
    ['READ', 'billing@least'],
  ],
  worker: [
    ...['queue.', 'retry.', 'dead.'].flatMap(
      (kind) =>
        [
          ['CREATE', `${kind}*`],
          ['WRITE', `${kind}*`],
        ] as const,
    ),
    ['READ', 'queue.*'],
    ['READ', 'retry.*'],
    ['READ', 'workers@*'],
  ],
  operator: [
    ['DELETE', 'least'],
    ['DESCRIBE_CONFIGS', 'least'],
    ['READ', 'least'],
    ['DELETE', 'billing@least'],
  ],
}

afterAll(endAll)

describe.skipIf(!hasKafka)('a Kafka cluster of three brokers (these tests are skipped without Kafka)', () => {
  let servers: readonly [KafkaServer, ...KafkaServer[]]
  let warnings: string[] = []
  const ends: (() => unknown)[] = []
  beforeAll(async () => {
    servers = await KafkaServer.startCluster(3, {
      'allow.everyone.if.no.acl.found': 'false',
      'super.users': 'User:ANONYMOUS;User:ann',
      'default.replication.factor': '3',
      'min.insync.replicas': '2',
    })
    const acl = Object.entries(RIGHTS).flatMap(([user, rights]) =>
      rights.map(([operation, name]) => ({
        resourceType: name.includes('@') ? AclResourceTypes.GROUP : AclResourceTypes.TOPIC,
        resourceName: name.replace('*', ''),
        resourcePatternType: name.endsWith('*') ? ResourcePatternTypes.PREFIXED : ResourcePatternTypes.LITERAL,
        principal: `User:${user}`,
        host: '*',
        operation: AclOperationTypes[operation],
        permissionType: AclPermissionTypes.ALLOW,
      })),
    )
    await servers[0].administer((admin) => admin.createAcls({ acl }))
    // A broker that leads a partition of a newer topic also knows the rights.
    const driver = kafka({ brokers: servers[0].address })
    const marker = defineTopic('marker', { partitions: 3 })
    for (const key of 'abcdefghij')
      await driver.topics.publish(marker, { key, payload: Buffer.of(1), headers: {} }, LONG_TIMEOUT)
    await driver.close()
  })
  beforeEach(() => {
    warnings = []
    const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text, options) => {
      if (JSON.stringify(options ?? '').includes('TROUPE_KAFKA')) warnings.push(String(text))
    })
    ends.push(() => spy.mockRestore())
  })
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
  })
  afterAll(() => Promise.all(servers?.map((server) => server.end()) ?? []))

  /** Opens a program. On a busy machine, a broker's first login can take longer than `open` waits. */
  async function connect(options: Partial<KafkaOptions>) {
    for (let left = 20; ; left--) {
      const driver = kafka({ brokers: servers[0].lockedAddress, queues: { partitions: 1 }, ...options })
      try {
        const troupe = await open({ driver })
        ends.push(() => troupe.close())
        return { troupe, admin: driver.topicAdmin }
      } catch (error) {
        if (left === 0 || !(isTroupeError(error) && error.retryable)) throw error
      }
    }
  }
  type Program = Awaited<ReturnType<typeof connect>>

  async function behind(service: Service, options: Partial<KafkaOptions> = {}) {
    const front = await KafkaFront.start(
      servers.map(({ lockedAddress }) => lockedAddress),
      service,
    )
    ends.push(() => front.end())
    const login = { username: 'ann', password: PASSWORD }
    return { front, ...(await connect({ brokers: front.address, tls: front.tls, login, ...options })) }
  }

  /** Publishes numbers to a topic, and returns those that a group reads from it. */
  async function passOn(name: string, writer: Program, reader = writer): Promise<number[]> {
    const topic = defineTopic<number>(name, { partitions: 3 })
    await Promise.all(
      NUMBERS.map((value) => writer.troupe.topic(topic).publish(value, { key: `${value}`, ...LONG_TIMEOUT })),
    )
    const found: number[] = []
    for await (const batch of reader.troupe.topic(topic).subscribe({ group: 'billing' })) {
      found.push(...batch.records.map(({ value }) => value))
      await batch.commit(LONG_TIMEOUT)
      if (found.length >= NUMBERS.length) break
    }
    return found.sort((a, b) => a - b)
  }

  /** Works on a queue until the driver has tried to delete what is done, and has been refused. */
  async function workUntilWarned({ troupe }: Program, name: string): Promise<void> {
    const queue = troupe.queue(defineQueue<number>(name, { order: 'none' }))
    queue.work(() => {})
    await until(async () => {
      await queue.send(1, LONG_TIMEOUT)
      return warnings.some((warning) => warning.includes(`topic 'queue.${name}' grows without limit`))
    })
  }

  test('the least rights of the guide are enough to publish, subscribe and administer', async () => {
    const [writer, reader] = [await connect(as('writer')), await connect(as('reader'))]
    expect(await passOn('least', writer, reader)).toEqual(NUMBERS)
    expect(warnings).toEqual([0, 1].map(() => expect.stringContaining('the right DescribeConfigs')))
    expect(await reader.admin.topics(LONG_TIMEOUT)).toMatchObject([{ name: 'least', rules: { partitions: 3 } }])
    const least = defineTopic('least', { partitions: 3 })
    await expect(reader.troupe.topic(least).publish(1, LONG_TIMEOUT)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await expect(reader.admin.delete('least', LONG_TIMEOUT)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    const operator = await connect(as('operator'))
    expect(await operator.admin.partitions(least, LONG_TIMEOUT)).toHaveLength(3)
    expect(warnings.at(-1)).toContain('the right Describe for the cluster')
    expect(await operator.admin.groups('least', LONG_TIMEOUT)).toMatchObject([{ group: 'billing' }])
    await operator.admin.deleteGroup?.('least', 'billing', { force: true, ...LONG_TIMEOUT })
    await operator.admin.delete('least', LONG_TIMEOUT)
  })

  test('a worker without the right to delete records works, and warns that its topic grows', async () => {
    await workUntilWarned(await connect(as('worker')), 'jobs')
    expect(warnings.at(-1)).toContain('the right Delete')
  })

  test('`open` rejects with UNAUTHENTICATED if Kafka refuses the token', async () => {
    const message = expect.stringContaining('invalid_token')
    await expect(connect(as('ann', -3600))).rejects.toMatchObject({ code: 'UNAUTHENTICATED', message })
  })

  test('a SCRAM password works although the normalisation of Unicode would change it', async () => {
    await expect(connect({ login: { username: 'bob', password: ODD_PASSWORD } })).resolves.toBeDefined()
    const normal = { username: 'bob', password: ODD_PASSWORD.normalize('NFKC') }
    await expect(connect({ login: normal })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  test("with Confluent Cloud's rules, the driver names each broker in TLS, and sends the extensions of its token", async () => {
    const extensions = { logicalCluster: 'lkc-1', identityPoolId: 'pool-1' }
    const program = await behind(CONFLUENT, { login: { ...as('ann').login, extensions } })
    expect(await passOn('confluent', program)).toEqual(NUMBERS)
    expect(program.front.names.size).toBe(3)
    expect(program.front.logins[0]).toContain('\u0001logicalCluster=lkc-1\u0001identityPoolId=pool-1\u0001\u0001')
    expect(warnings).toEqual([])
    const message = expect.stringContaining('replication factor must be 3')
    const two = await behind(CONFLUENT, { replicas: 2 })
    await expect(passOn('two', two)).rejects.toMatchObject({ code: 'FORBIDDEN', message })
  })

  test("with MSK Serverless's requests and fixed settings, topics and queues work, and the driver warns of what is missing", async () => {
    const program = await behind(MSK_SERVERLESS, as('ann'))
    expect(await passOn('serverless', program)).toEqual(NUMBERS)
    expect(warnings).toEqual([])
    const partitions = await program.admin.partitions(defineTopic('serverless', { partitions: 3 }), LONG_TIMEOUT)
    expect(partitions.map(({ bytes }) => bytes)).toEqual([0, 0, 0])
    expect(warnings).toEqual([expect.stringContaining('sizes of partitions')])
    await workUntilWarned(program, 'serverless')
  })

  test("with Redpanda's requests and without `min.insync.replicas`, topics work without a warning", async () => {
    const program = await behind(REDPANDA)
    expect(await passOn('redpanda', program)).toEqual(NUMBERS)
    expect(await program.admin.groups('redpanda', LONG_TIMEOUT)).toMatchObject([{ group: 'billing' }])
    await program.admin.deleteGroup?.('redpanda', 'billing', { force: true, ...LONG_TIMEOUT })
    await program.admin.delete('redpanda', LONG_TIMEOUT)
    expect(warnings).toEqual([])
  })

  test('the driver warns if another service does not tell `min.insync.replicas`', async () => {
    const { troupe } = await behind({ texts: { 'min.insync.replicas': 'other' } })
    await troupe.topic(defineTopic('silent', { partitions: 1 })).publish(1, LONG_TIMEOUT)
    expect(warnings).toEqual([expect.stringContaining('does not tell `min.insync.replicas`')])
  })

  test('the cluster loses a broker, and stores each record once and in order', async () => {
    const { troupe } = await connect({ brokers: servers.map(({ address }) => address) })
    const topic = troupe.topic(defineTopic<number>('orders', { partitions: 6 }))
    const numbers = Array.from({ length: 600 }, (_, at) => at)
    const publish = (from: number, to: number) =>
      Promise.all(
        numbers.slice(from, to).map((value) => topic.publish(value, { key: `${value % 30}`, ...LONG_TIMEOUT })),
      )
    await publish(0, 200)
    await Promise.all([publish(200, 400), servers[0].kill()])
    await publish(400, 600)
    const found: number[] = []
    for await (const batch of topic.subscribe({ from: 'earliest' })) {
      found.push(...batch.records.map(({ value }) => value))
      if (found.length >= numbers.length) break
    }
    const byKey = (values: readonly number[]) => values.toSorted((a, b) => (a % 30) - (b % 30))
    expect(byKey(found)).toEqual(byKey(numbers))
  })
})

const NUMBERS = Array.from({ length: 20 }, (_, at) => at)

/** Returns the login of a user with a token that ends after so many seconds. */
function as(user: string, seconds = 3600) {
  const exp = Math.floor(Date.now() / 1000) + seconds
  const parts = [{ alg: 'none' }, { sub: user, iat: exp - 7200, exp }]
  const token = `${parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')}.`
  return { login: { mechanism: 'oauthbearer', token: () => token } } as const
}

/** Reads the versions of requests, such as `3:7-11` for the versions 7 to 11 of request 3. */
function rangesOf(...lines: readonly string[]): NonNullable<Service['versions']> {
  const ranges = lines.flatMap((line) => line.split(' ')).map((range) => range.split(/[:-]/).map(Number))
  return Object.fromEntries(ranges.map(([key = 0, least = 0, most = 0]) => [key, [least, most] as const]))
}
