import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { inSchema } from '../../src/adapter/postgres/connection/database.ts'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineMap, defineQueue, defineTopic, open } from '../../src/entry/index.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { all, noise } from './differ/side.ts'
import { RELEASED } from './postgres-released.ts'

const counts = defineMap<number>('counts')
const keysOf = (entries: readonly { key: string }[]): string[] => entries.map(({ key }) => key)

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('long keys and names in PostgreSQL (skipped without it)', () => {
  let server: Postgres
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(() => server?.end())

  test('scans and migrations read keys that begin alike in their order, across pages', async () => {
    const driver = postgres(server.address)
    await using troupe = await open({ driver })
    const map = troupe.map(counts)
    const keys = Array.from(
      { length: 100 },
      (_, at) => `${at % 3}${noise(2100)}${at}${noise(4096).slice(2200 + at * 18)}`,
    ).sort()
    await Promise.all(keys.map((key) => map.set(key, 1)))
    expect(keysOf(await all(map.scan()))).toEqual(keys)
    expect(keysOf(await all(map.scan({ reverse: true })))).toEqual(keys.toReversed())
    expect(keysOf((await all(driver.migration?.keys('counts', {}))).flat())).toEqual(keys)
    const found = await driver.migration?.find(
      keys.map((key) => ({ map: 'counts', key })),
      {},
    )
    expect(found?.filter(({ value }) => value !== undefined)).toHaveLength(100)
  })

  test('a watch names the whole key that has expired', async () => {
    await using troupe = await open({ driver: postgres(server.address) })
    const map = troupe.map(defineMap('brief'))
    const { revision } = await map.set(noise(4096), 1, { ttl: 1 })
    for await (const change of map.watch({ from: revision })) {
      expect(change).toMatchObject({ type: 'expired', key: noise(4096) })
      break
    }
  })

  test('an upgrade rebuilds no index of keys, and leaves older programs the long keys that can be compressed', async () => {
    await server.runFile(
      inSchema(
        'old',
        `BEGIN; CREATE SCHEMA old; ${RELEASED.slice(0, 3).join('')};
      TRUNCATE @.about; INSERT INTO @.about VALUES (3, 1, 'troupe');
      SELECT @.write('counts', ARRAY[repeat('a', 4096)::bytea], ARRAY['\\x0105'::bytea], '{NULL}', NULL, NULL, NULL); COMMIT`,
      ),
    )
    const file = () => server.run(`SELECT pg_relation_filenode('old.entries_pkey')`)
    const before = await file()
    await using troupe = await open({ driver: postgres(server.address, { schema: 'old' }) })
    expect(await file()).toBe(before)
    expect((await troupe.map(counts).increment('a'.repeat(4096), 1)).value).toBe(6)
    await troupe.map(counts).set('b'.repeat(4096), 1)
    expect(await server.run(`SELECT length(key) FROM old.entries WHERE map = 'counts'`)).toBe('4096\n4096')
  })

  test('the longest names work in the longest namespace', async () => {
    await using troupe = await open({ driver: postgres(server.address), namespace: noise(64) })
    const [name, key] = [noise(128), noise(4096)]
    const map = troupe.map(defineMap<number>(name, { placement: name }))
    await Promise.all([noise(2048), key].map((each) => map.set(each, 1)))
    await (await troupe.lock(noise(4030))).release()
    const topic = troupe.topic(defineTopic<number>(name, { partitions: 1 }))
    await topic.publish(1, { key })
    const groups = ['a', 'b'].map((end) => noise(3900) + end)
    for (const group of groups) await topic.reset(group, 'latest')
    expect((await topic.groups()).map(({ group }) => group)).toEqual(groups)
    const id = noise(256).replace(/./g, (each) => String.fromCharCode(each.charCodeAt(0) * 401))
    await troupe.schedule(defineQueue<number>(name), id, { every: 3_600_000 }, { value: 1 })
    expect(await troupe.schedules.list()).toMatchObject([{ id }])
  })
})
