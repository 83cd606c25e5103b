import { describe, expect, test } from 'vitest'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import type { RecordBatch, SubscribeOptions } from '../../../../../src/contract/contract.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const text = (content: Uint8Array) => new TextDecoder().decode(content)
const ALL = Number.POSITIVE_INFINITY
const TOPIC = {
  name: 'orders',
  rules: { partitions: 4, keepMs: ALL, keepBytes: ALL, keepCount: ALL, compact: false },
}

function publish(driver: CompleteDriver, from: number, until: number): void {
  for (let at = from; at < until; at++) {
    const record = { key: `k${at % 9}`, payload: bytes(`${at}`), headers: {} }
    void driver.topics.publish(TOPIC, record, {})
  }
}

async function read(
  driver: CompleteDriver,
  options: SubscribeOptions,
  handle: (batch: RecordBatch) => Promise<void>,
): Promise<void> {
  try {
    for await (const batch of driver.topics.subscribe(TOPIC, options) ?? []) await handle(batch)
  } catch (error) {
    if (options.signal?.aborted !== true) throw error
  }
}

describe('a topic of a cluster', () => {
  test.for([0, 1, 2, 3, -1, -2])(
    'a program that omits the retention does not undo that of a program which starts %d ms before it',
    async (lead) => {
      const cluster = new TestCluster(['n1', 'n2', 'n3'])
      const [service, script] = [cluster.application(true), cluster.application(true)]
      await cluster.run(4000)
      const record = { key: '', payload: bytes(''), headers: {} }
      const starts = [
        () => service.topics.publish(defineTopic('ledger', { retention: 1e10 }), record, {}),
        () => script.topics.publish(defineTopic('ledger', { maxRecords: 9 }), record, {}),
      ]
      for (const start of lead < 0 ? starts.reverse() : starts) {
        void start()
        await cluster.run(Math.abs(lead))
      }
      await cluster.run(1000)
      const topics = script.topicAdmin.topics({})
      await cluster.run(1000)
      expect((await topics)[0]?.rules).toMatchObject({ keepMs: 1e10 })
    },
  )

  test('a reader gets all records from the beginning, each key in order, and then new ones', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const driver = cluster.application(true)
    const got: number[] = []
    publish(driver, 0, 50)
    await cluster.run(4000)
    void read(driver, { batch: 10, from: 'earliest' }, async ({ records }) => {
      for (const { payload } of records) got.push(Number(text(payload)))
    })
    await cluster.run(1000)
    publish(driver, 50, 80)
    await cluster.run(1000)
    expect([...got].sort((a, b) => a - b)).toEqual(Array.from({ length: 80 }, (_, at) => at))
    for (let key = 0; key < 9; key++) {
      const ofKey = got.filter((at) => at % 9 === key)
      expect(ofKey).toEqual([...ofKey].sort((a, b) => a - b))
    }
  })

  test('the members of a consumer group share the partitions, and each record is read once although members come and go', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [one, two] = [cluster.application(true), cluster.application(true)]
    const got: string[] = []
    const abort = new AbortController()
    const take = (name: string) => async (batch: RecordBatch) => {
      for (const { payload } of batch.records) got.push(`${name} ${text(payload)}`)
      await batch.commit({})
    }
    publish(one, 0, 40)
    void read(one, { batch: 5, group: 'billing', signal: abort.signal }, take('one'))
    await cluster.run(5000)
    expect(got.length).toBe(40)
    void read(two, { batch: 5, group: 'billing' }, take('two'))
    await cluster.run(5000)
    publish(one, 40, 80)
    await cluster.run(2000)
    expect(got.length).toBe(80)
    expect(got.filter((each) => each.startsWith('two')).length).toBeGreaterThan(0)
    expect(got.filter((each) => each.startsWith('one')).length).toBeGreaterThan(40)
    abort.abort()
    await cluster.run(500)
    publish(two, 80, 120)
    await cluster.run(3000)
    expect(new Set(got.map((each) => each.slice(4))).size).toBe(120)
    expect(got.length).toBe(120)
    const groups = two.topicAdmin.groups('orders', {})
    await cluster.run(500)
    expect((await groups)?.map(({ group, members }) => [group, members.length])).toEqual([['billing', 1]])
  })

  test('a consumer group gives the partitions of a hanging member to others within seconds, even if further members come and go', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [one, two, visitor] = [1, 2, 3].map(() => cluster.application(true)) as [
      CompleteDriver,
      CompleteDriver,
      CompleteDriver,
    ]
    const got = new Set<number>()
    publish(one, 0, 40)
    await cluster.run(3000)
    const hung = one.topics.subscribe(TOPIC, { group: 'billing', batch: 100 })[Symbol.asyncIterator]()
    void hung?.next()
    await cluster.run(3000)
    void read(two, { group: 'billing', batch: 100 }, async (batch) => {
      for (const { partition } of batch.records) got.add(partition)
      await batch.commit({})
    })
    for (let visit = 0; visit < 70; visit++) {
      const coming = visitor.topics.subscribe(TOPIC, { group: 'billing', batch: 1 })[Symbol.asyncIterator]()
      coming.next().catch(() => undefined)
      await cluster.run(70)
      void coming.return?.()
      await cluster.run(30)
    }
    expect(got.size).toBeGreaterThan(0)
  })

  test('the partitions of a driver that closes go to the other members of its consumer group at once', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [one, two] = [cluster.application(true), cluster.application(true)]
    const got: string[] = []
    const take = (name: string) => async (batch: RecordBatch) => {
      for (const { payload } of batch.records) got.push(`${name} ${text(payload)}`)
      await batch.commit({})
    }
    const ended = read(one, { batch: 5, group: 'billing' }, take('one')).catch(({ code }: { code: string }) => code)
    void read(two, { batch: 5, group: 'billing' }, take('two'))
    await cluster.run(12_000)
    void one.close()
    await cluster.run(100)
    expect(await ended).toBe('CLOSED')
    publish(two, 0, 40)
    await cluster.run(100)
    expect(got.length).toBe(40)
    expect(got.every((each) => each.startsWith('two'))).toBe(true)
  })

  test.each([undefined, 'slow'])(
    'a leader sends a slow reader at most 256 KiB of records in advance (consumer group: %s)',
    { tags: 'long' },
    async (group) => {
      const cluster = new TestCluster(['n1', 'n2', 'n3'])
      const [one, two] = [cluster.application(true), cluster.application(true)]
      const topic = { name: 'large', rules: { ...TOPIC.rules, partitions: 1 } }
      for (let at = 0; at < 100; at++) {
        void one.topics.publish(topic, { key: '', payload: new Uint8Array(50_000), headers: {} }, {})
      }
      await cluster.run(5000)
      const options = { batch: 1, from: 'earliest', ...(group === undefined ? {} : { group }) } as const
      const reader = two.topics.subscribe(topic, options)[Symbol.asyncIterator]()
      const before = cluster.receivedBytes(two)
      let taken = 0
      void reader?.next().then(() => taken++)
      await cluster.run(10_000)
      expect(taken).toBe(1)
      // A client buffers at most 256 KiB. The last event may exceed that, and one record was read.
      const waiting = cluster.receivedBytes(two) - before
      expect(waiting).toBeGreaterThan(100_000)
      expect(waiting).toBeLessThan(262_144 + 2 * 50_000)
      const all = async () => {
        while (taken < 100) {
          await reader?.next()
          taken++
        }
      }
      void all()
      await cluster.run(5000)
      expect(taken).toBe(100)
    },
  )
})
