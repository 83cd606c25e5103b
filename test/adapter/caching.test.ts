import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { COUNTERS } from '../../src/adapter/redis/counter-script.ts'
import { RATES } from '../../src/adapter/redis/rate-script.ts'
import { redis } from '../../src/adapter/redis/redis.ts'
import { SeededRandom } from '../../src/base/random.ts'
import type { Demand } from '../../src/contract/contract.ts'
import { counterBytes } from '../../src/contract/convention/counter.ts'
import { type Spending, spend } from '../../src/contract/convention/rate.ts'
import { defineMap, type Troupe } from '../../src/entry/index.ts'
import { open } from '../../src/platform/open.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { held, STORIES, type Stage } from '../unit/api/data/cache-stories.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

const DAY = 86_400_000
const YEAR_MICROS = 365 * DAY * 1000
let names = 0

afterAll(endAll)

async function stageOf(connect: () => Promise<unknown>): Promise<Stage> {
  const [one, other] = [(await connect()) as Troupe, (await connect()) as Troupe]
  onTestFinished(async () => {
    await Promise.all([one.close(), other.close()])
  })
  return { one, other, sleep }
}

interface Request {
  readonly stored: Uint8Array | undefined
  readonly now: number
  readonly demand: Required<Demand>
  readonly spending: Spending
}

/** Requests of one key under changing rules from the whole range, each with the result of the contract's arithmetic. */
function* requests(): Generator<Request> {
  const random = new SeededRandom(91)
  const upTo = (most: number): number => Math.ceil(most ** random.next())
  let [stored, now] = [undefined as Uint8Array | undefined, 1_800_000_000_000_000]
  for (let rule = 0; rule < 100; rule++) {
    const micros = 1000 * upTo(YEAR_MICROS / 1000)
    const rate = { units: upTo(micros), micros }
    const intervalMicros = Math.ceil(micros / rate.units)
    const burst = upTo(Math.floor((10 * YEAR_MICROS) / intervalMicros))
    for (let request = 0; request < 6; request++) {
      now += upTo(Math.min(burst * intervalMicros, YEAR_MICROS / 10)) - 2
      const demand = { intervalMicros, rate, burst, cost: random.below(3) === 0 ? burst : upTo(burst) }
      const spending = spend(stored, now, demand)
      yield { stored, now, demand, spending }
      const { next } = spending
      if (next !== undefined) stored = random.below(8) === 0 ? counterBytes(next.fullAt) : next.value
    }
  }
}

function numbersOf(value: Uint8Array | undefined): number[] {
  const bytes = Buffer.from(value ?? [])
  if (bytes.length === 10) return [bytes.readDoubleBE(2)]
  return Array.from({ length: Math.floor(bytes.length / 9) }, (_, at) => bytes.readDoubleBE(3 + 9 * at))
}

describe.skipIf(Postgres.programs() === undefined)('in PostgreSQL (skipped without it)', () => {
  let server: Postgres
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(() => server?.end())

  async function begin(options: { readonly codec?: 'json' } = {}) {
    const schema = `test_${++names}`
    const stage = await stageOf(() => open({ driver: postgres(server.address, { schema, ...options }) }))
    const client = new Client({ connectionString: server.address })
    await client.connect()
    onTestFinished(() => client.end())
    const sql = async (text: string, values: unknown[] = []) =>
      (await client.query(text.replaceAll('@.', `${schema}.`), values)).rows[0]
    return { ...stage, sql }
  }

  test.each(Object.entries(STORIES))('%s', async (_, story) => {
    expect.hasAssertions()
    await story(await begin())
  })

  test.each([{}, { codec: 'json' }] as const)(
    'drivers of both versions share a rate limit with %o',
    async (options) => {
      const { one, sql } = await begin(options)
      const limiter = one.rateLimit('api', { limit: 10, per: 10 * DAY })
      await limiter.take('ann', { cost: 3 })
      await limiter.take('ann')
      const { number } = await sql(
        `SELECT number FROM @.apply('{troupe/rate}', '{throttle}', ARRAY['api ann'::bytea], '{NULL}', '{NULL}', '{NULL}', '{NULL}',
        ARRAY[$1::bigint], '{NULL}', ARRAY[10 * $1::bigint], NULL, NULL, NULL, NULL)`,
        [DAY * 1000],
      )
      expect([Math.round(number / DAY / 1000), (await limiter.take('ann')).remaining]).toEqual([5, 4])
      expect((await one.rateLimit('api', { limit: 100, per: 10 * DAY }).take('ann')).remaining).toBe(93)
    },
  )

  test('the SQL of rate limits computes what the contract does', async () => {
    const { one, sql } = await begin()
    await one.map(defineMap('any')).get('a')
    for (const { stored, now, demand, spending } of requests()) {
      const found = await sql(
        `SELECT whole::float8, part::float8, CASE WHEN next IS NOT NULL THEN @.rate_bytes(next, false) END AS next
          FROM @.take_units(@.rate_state($1, false), $2, $3, $4, $5, $6)`,
        [stored ?? null, now, demand.rate.units, demand.rate.micros, demand.burst, demand.cost],
      )
      expect({ ...found, next: numbersOf(found.next) }).toEqual({
        ...spending.used,
        next: numbersOf(spending.next?.value),
      })
    }
  })
})

describe.skipIf(!hasRedis)('in Redis (skipped without it)', () => {
  let server: RedisServer
  beforeAll(async () => {
    server = await RedisServer.start()
  })
  afterAll(() => server?.end())

  function begin(): Promise<Stage> {
    const namespace = `test${++names}`
    return stageOf(() => open({ driver: redis(server.address), namespace }))
  }

  // The driver has no transactions and no `limit`.
  const stories = Object.entries(STORIES).filter(([name]) => !/transaction|`limit`/.test(name))
  test.each(stories)('%s', async (_, story) => {
    expect.hasAssertions()
    await story(await begin())
  })

  test('a write of a driver that knows no guards ends the computations of its map', async () => {
    const { one } = await begin()
    const [map, old] = [one.map(defineMap<string>('shared')), held('old')]
    const slow = map.remember('a', old.compute)
    await old.begun
    // The script of version 0.3.0 leaves only this trace if it deletes an absent key.
    server.control('HINCRBY', server.control('KEYS', '*shared*:meta'), 'last', '1')
    old.end()
    expect([await slow, await map.get('a')]).toEqual(['old', undefined])
    await map.remember('a', () => 'new')
    expect((await map.get('a'))?.value).toBe('new')
  })

  test('the Lua of rate limits computes what the contract does', async () => {
    const script = `local now
      ${COUNTERS}${RATES}
      local lines = {}
      for line, text in ipairs(ARGV) do
        local given = cjson.decode(text)
        now = given.now
        local count, part, fullAt, next = spend(given.state, given.fullAt, given.rule)
        local all = next and { count, part, fullAt, struct.unpack('>ddddd', next) } or { count, part }
        all[9] = nil
        for at, number in ipairs(all) do all[at] = string.format('%.0f', number) end
        lines[line] = table.concat(all, ' ')
      end
      return lines`
    const all = [...requests()]
    const given = all.map(({ stored, now, demand }) => {
      const [fullAt = 0, at, count, part, units, micros] = numbersOf(stored)
      const state = at === undefined ? undefined : { at, count, part, units, micros }
      return JSON.stringify({ now, fullAt, state, rule: { ...demand, ...demand.rate } })
    })
    const wanted = all.map(({ spending: { used, next } }) =>
      [used.whole, used.part, ...numbersOf(next?.value)].join(' '),
    )
    expect(server.control('EVAL', script, '0', ...given).split('\n')).toEqual(wanted)
  })
})
