import { Pool, type PoolClient } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { type PostgresOptions, postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic, type TopicRecord, type TroupeTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { expectRetention } from '../retention.ts'
import { skippedOn } from './conform.ts'

let server: Postgres
let pool: Pool

async function program(options: PostgresOptions = {}) {
  const engine = postgres(server.address, options)
  const troupe = await open({ driver: engine, logLevel: 'error' })
  onTestFinished(() => troupe.close())
  return { engine, troupe }
}

async function begin(): Promise<PoolClient> {
  const client = await pool.connect()
  onTestFinished(() => client.release(true))
  await client.query('BEGIN')
  return client
}

/** Collects the records of a topic until its Troupe closes. */
function follow<Value>(topic: TroupeTopic<Value>, group?: string): readonly TopicRecord<Value>[] {
  const records: TopicRecord<Value>[] = []
  const read = async (): Promise<void> => {
    for await (const batch of topic.subscribe({ from: 'earliest', ...(group && { group, autoCommit: true }) }))
      records.push(...batch.records)
  }
  void read()
  return records
}

async function valuesOf<Value>(topic: TroupeTopic<Value>): Promise<readonly Value[]> {
  return (await topic.peek({ partition: 0, limit: 5000 })).map(({ value }) => value)
}

/** Makes the records of a topic older, and lets the upkeep look at them. */
function age(topic: string, ms: number): Promise<string> {
  const id = `(SELECT id FROM troupe.topics WHERE name = '${topic}')`
  return server.run(`UPDATE troupe.partitions SET due_at = due_at - ${ms} WHERE topic = ${id};
    UPDATE troupe.records SET published_at = published_at - ${ms} WHERE topic = ${id}`)
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('topics in PostgreSQL (these tests are skipped without it)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
    pool = new Pool({ connectionString: server.address }).on('error', () => {})
    const driver = postgres(server.address)
    await driver.connect?.({ timeout: 120_000 })
    await driver.close()
  })
  afterAll(async () => {
    await pool?.end()
    await server?.end()
  })

  test('an open transaction holds up no publisher, and its records are read after its commit, or never', async () => {
    const { engine, troupe } = await program()
    const topic = troupe.topic(defineTopic<string>('late', { partitions: 1 }))
    const read = follow(topic)
    const [committing, failing] = [await begin(), await begin()]
    const [staged] = await engine.within(committing, () => topic.publishAll(['late', 'later']))
    await engine.within(failing, () => topic.publish('never'))
    expect(() => staged?.offset).toThrow('when your transaction commits')
    await topic.publish('early')
    await until(() => read.length === 1)
    await failing.query('ROLLBACK')
    await committing.query('COMMIT')
    await until(() => read.length === 3)
    expect(read.map(({ offset, value }) => `${offset} ${value}`)).toEqual(['0 early', '1 late', '2 later'])
  })

  test('transactions that publish to partitions in opposite orders both commit', async () => {
    const { engine, troupe } = await program()
    const topic = troupe.topic(defineTopic<number>('crossed'))
    const [one, other] = [await begin(), await begin()]
    for (const at of numbers(8)) {
      await engine.within(one, () => topic.publish(at, { key: `${at}` }))
      await engine.within(other, () => topic.publish(at, { key: `${7 - at}` }))
    }
    await Promise.all([one.query('COMMIT'), other.query('COMMIT')])
    expect((await topic.partitions()).reduce((sum, { records }) => sum + records, 0)).toBe(16)
  })

  test("a handler's record belongs to the application's transaction in which it commits", async () => {
    const { engine, troupe } = await program()
    const definition = defineTopic<number>('handled', { partitions: 1 })
    const queue = troupe.queue(defineQueue<number>('handled'))
    await queue.send(1)
    const client = await begin()
    await new Promise((committed) =>
      queue.work(async (_, { publish, commit }) => {
        publish(definition, 1)
        committed(await engine.within(client, commit))
      }),
    )
    await troupe.topic(definition).publish(2)
    await client.query('COMMIT')
    expect(await valuesOf(troupe.topic(definition))).toEqual([2, 1])
  })

  test('a transaction that publishes with another number of partitions changes nothing', async () => {
    const { troupe } = await program()
    const counts = defineMap<number>('counts')
    await troupe.topic(defineTopic('fixed', { partitions: 1 })).publish(1)
    const refused = troupe.transaction(async (t) => {
      t.set(counts, 'a', 1)
      t.publish(defineTopic('fixed', { partitions: 2 }), 2)
    })
    await expect(refused).rejects.toMatchObject({ code: 'CONFLICT' })
    expect(await troupe.map(counts).get('a')).toBeUndefined()
  })

  test('with concurrent publishers and transactions, readers and a group get each offset once and in order', async () => {
    const definition = defineTopic<number>('busy', { partitions: 4 })
    const programs = [await program(), await program()]
    const topics = programs.map(({ troupe }) => troupe.topic(definition))
    const plain = follow(programs[0]?.troupe.topic(definition) as TroupeTopic<number>)
    const members = topics.map((topic) => follow(topic, 'g'))
    const write = async ({ troupe }: (typeof programs)[number]): Promise<void> => {
      for (const round of numbers(5)) {
        const published = numbers(40).map((at) => troupe.topic(definition).publish(round, { key: `${at}` }))
        const committed = numbers(10).map((at) =>
          troupe.transaction(async (t) => t.publish(definition, round, { key: `${at}` })),
        )
        await Promise.all([...published, ...committed])
      }
    }
    await Promise.all(programs.map(write))
    const placesOf = (records: readonly TopicRecord<number>[]): number =>
      new Set(records.map(({ partition, offset }) => `${partition} ${offset}`)).size
    await until(() => plain.length === 500 && placesOf(members.flat()) === 500)
    for (const partition of numbers(4)) {
      const offsets = plain.filter((record) => record.partition === partition).map(({ offset }) => Number(offset))
      expect(offsets).toEqual(numbers(offsets.length))
    }
    const lag = async () => (await topics[0]?.groups())?.[0]?.partitions.map(({ lagRecords }) => lagRecords).join()
    await until(async () => (await lag()) === '0,0,0,0')
  })

  test('a reader goes on through a crash of the server', async () => {
    const { troupe } = await program()
    const topic = troupe.topic(defineTopic<number>('crash', { partitions: 1 }))
    const readers = [follow(topic), follow(topic, 'g')]
    await topic.publish(1)
    await until(() => readers.every(({ length }) => length === 1))
    await server.kill()
    await server.restart()
    await (await program()).troupe.topic(defineTopic<number>('crash', { partitions: 1 })).publish(2)
    await until(() => readers.every((records) => records.at(-1)?.value === 2))
    expect(readers[0]?.map(({ value }) => value)).toEqual([1, 2])
  })

  test('a group learns how many records the retention has deleted', async () => {
    expect(await skippedOn(postgres(server.address))).toEqual([{ topic: 'short', partition: 0, count: 2, next: 3n }])
  })

  test('only a retention deletes uncommitted records, groups and dead letters', async () => {
    const { troupe } = await program({ schema: 'aging' })
    const older = (ms: number): Promise<string> =>
      server.run(`UPDATE aging.records SET published_at = published_at - ${ms};
        UPDATE aging.messages SET died_at = died_at - ${ms};
        UPDATE aging.topic_groups SET expires_at = expires_at - ${ms},
          roster = regexp_replace(roster, '(?<="usedAt":)[0-9.]+', '1');
        UPDATE aging.partitions SET due_at = due_at - ${ms}`)
    await expect(expectRetention({ troupe: () => troupe as Troupe, age: older, until })).resolves.toBeUndefined()
  })

  test('the retention deletes records by their bytes and age, and follows a new definition', async () => {
    const { troupe } = await program()
    const topicWith = (limits: object) => troupe.topic(defineTopic<unknown>('kept', { partitions: 1, ...limits }))
    const sized = topicWith({ maxBytes: 3500 })
    await sized.publishAll(numbers(10).map(() => new Uint8Array(1000)))
    expect(await sized.partitions()).toMatchObject([{ first: 7n, end: 10n, records: 3, bytes: 3093 }])
    await topicWith({ maxBytes: Number.POSITIVE_INFINITY }).publishAll(numbers(3000))
    const counted = topicWith({ maxRecords: 2, retention: 3_600_000 })
    await counted.publish('last')
    await until(async () => (await counted.partitions())[0]?.records === 2)
    expect(await valuesOf(counted)).toEqual([2999, 'last'])
    await age('kept', 3_600_000)
    await until(async () => (await counted.partitions())[0]?.records === 0)
    expect(await counted.partitions()).toMatchObject([{ first: 3011n, end: 3011n, bytes: 0 }])
  })

  test('compaction keeps the newest record of each key, and a deletion for a day', async () => {
    const { troupe } = await program()
    const topic = troupe.topic(defineTopic<number | null>('prices', { partitions: 1, compact: true }))
    const records = async () => (await topic.partitions())[0]?.records
    for (const round of [0, 1]) {
      await Promise.all(numbers(2500).map((at) => topic.publish(round * 2500 + at, { key: `${at % 100}` })))
      await topic.publish(null, { key: '0' })
      await age('prices', 10_000)
      await until(async () => (await records()) === 100)
    }
    expect(await valuesOf(topic)).toEqual([...numbers(99).map((at) => 4901 + at), null])
    await topic.reset('g', { offsets: new Map([[0, 5n]]) })
    expect((await topic.groups())[0]?.partitions).toMatchObject([{ committed: 5n, end: 5002n, lagRecords: 100 }])
    await age('prices', 86_400_000)
    await until(async () => (await records()) === 99)
    await using table = await topic.table()
    expect([table.size, table.get('1')]).toEqual([99, 4901])
  })

  test('a deleted topic and an expired group leave no rows', async () => {
    const { troupe } = await program({ schema: 'swept' })
    const topic = troupe.topic(defineTopic<number>('gone'))
    await topic.publishAll(numbers(3000))
    for await (const _ of topic.subscribe({ group: 'g', retention: 1 })) break
    await until(async () => (await topic.groups()).length === 0)
    await server.run('UPDATE swept.topic_groups SET expires_at = expires_at - 30000')
    await until(async () => (await server.run('SELECT count(*) FROM swept.topic_groups')) === '0')
    await topic.delete()
    expect(await troupe.cluster.topics()).toEqual([])
    const rows = 'SELECT (SELECT count(*) FROM swept.records) + (SELECT count(*) FROM swept.partitions)'
    await until(async () => (await server.run(rows)) === '0')
  })

  test("with `codec: 'json'` records are JSON, and any text is a key, a header or a group", async () => {
    const { troupe } = await program({ schema: 'plain', codec: 'json' })
    const topic = troupe.topic(defineTopic('json', { partitions: 1, compact: true }))
    const odd = `'\\"\0{ü}`
    await topic.publishAll([{ id: 7 }, null], { key: odd, headers: { [odd]: odd } })
    expect(await server.run(`SELECT convert_from(payload, 'UTF8') FROM plain.records`)).toBe('{"id":7}')
    const read = follow(topic, odd)
    await until(() => read.length === 2)
    expect(read).toMatchObject([{ key: odd, headers: { [odd]: odd }, value: { id: 7 } }, { value: null }])
    expect(await topic.groups()).toMatchObject([{ group: odd }])
  })
})
