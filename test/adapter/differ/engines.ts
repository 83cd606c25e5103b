/** The memory driver and PostgreSQL on one clock, which only the test moves. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'pg'
import { Database } from '../../../src/adapter/postgres/connection/database.ts'
import { type PostgresDriver, postgres } from '../../../src/adapter/postgres/postgres.ts'
import { planCron } from '../../../src/base/calendar/cron.ts'
import type { Delivery } from '../../../src/contract/contract.ts'
import { memoryDriver } from '../../../src/testing/memory/memory.ts'
import type { Engine } from './side.ts'

const STOP_CLOCK = `
CREATE SEQUENCE troupe.test_ms;
CREATE FUNCTION troupe.test_time() RETURNS timestamptz LANGUAGE sql AS
$$ SELECT 'epoch'::timestamptz + pg_sequence_last_value('troupe.test_ms') * interval '1 ms' $$;
DO $$ DECLARE each oid; BEGIN
  FOR each IN SELECT oid FROM pg_proc WHERE pronamespace = 'troupe'::regnamespace AND prosrc ~ 'clock_timestamp' LOOP
    EXECUTE replace(pg_get_functiondef(each), 'clock_timestamp()', 'troupe.test_time()');
  END LOOP;
END $$`

export class Engines {
  readonly #client: Client
  readonly #timers = new Set<{ readonly at: number; readonly task: () => void }>()
  readonly #driver: PostgresDriver
  #now = 0

  constructor(address: string) {
    this.#client = new Client({ connectionString: address })
    this.#driver = postgres(address)
  }

  async start(): Promise<void> {
    await this.#driver.connect?.({ timeout: 120_000, maintains: false })
    await this.#client.connect()
    await this.#client.query(STOP_CLOCK)
  }

  async end(): Promise<void> {
    await Promise.all([this.#driver.close(), this.#client.end()])
  }

  /** Returns the engines for the next program. */
  async next(): Promise<readonly [memory: Engine, postgres: Engine]> {
    this.#timers.clear()
    await this.#setTime((Math.floor(this.#now / 9e6) + 1) * 9e6)
    const now = (): number => this.#now
    const at = (time: number, task: () => void) => {
      const timer = { at: time, task }
      this.#timers.add(timer)
      return { cancel: () => void this.#timers.delete(timer) }
    }
    const ports = { clock: { now, wallTime: now }, scheduler: { at, defer: queueMicrotask }, planCron }
    const memory = memoryDriver({ shards: 1 }, ports)
    return [
      { driver: memory, now, take: takeFromMemory },
      { driver: this.#driver, now, take: takeFromPostgres },
    ]
  }

  /** Stops at each timer of the memory driver. There, counting these queues stands for the upkeep of PostgreSQL. */
  async advance(ms: number, queues: readonly string[]): Promise<void> {
    const end = this.#now + ms
    do {
      await this.#setTime(Math.max(this.#now, Math.min(end, ...Array.from(this.#timers, ({ at }) => at))))
      let isDue = false
      for (const timer of this.#timers) {
        if (timer.at > this.#now) continue
        isDue = this.#timers.delete(timer)
        timer.task()
      }
      if (isDue) for (const queue of queues) await this.#driver.queueAdmin.stats(queue, {})
    } while (this.#now < end)
  }

  async #setTime(time: number): Promise<void> {
    this.#now = time
    await this.#client.query(`SELECT setval('troupe.test_ms', ${Math.ceil(time)})`)
  }
}

type Wish = Parameters<Engine['take']>

function consume({ driver }: Engine, [queue, credit, signal]: Wish) {
  const draining = new AbortController()
  const taken: Delivery[] = []
  let failure: unknown
  const read = async (): Promise<void> => {
    for await (const each of driver.queues.consume(queue, { consumer: 'c', credit, signal, draining: draining.signal }))
      taken.push(each)
  }
  read().catch((error) => {
    failure = error
  })
  const until = async (isDone: () => boolean): Promise<Delivery[]> => {
    do await sleep(1)
    while (failure === undefined && !isDone())
    draining.abort()
    return failure === undefined ? taken : Promise.reject(failure)
  }
  return { draining, taken, until }
}

function takeFromMemory(this: Engine, ...wish: Wish): Promise<Delivery[]> {
  return consume(this, wish).until(() => true)
}

/** Lets the consumer ask once. Only the answer of that statement tells that no further message comes. */
async function takeFromPostgres(this: Engine, ...wish: Wish): Promise<Delivery[]> {
  const attempt = Reflect.get(Database.prototype, 'attempt')
  let count: number | undefined
  Database.prototype.attempt = async function <Row extends object>(
    this: Database,
    ...call: Parameters<typeof attempt>
  ) {
    const rows = (await attempt.apply(this, call)) as Row[]
    if (!/@\.take\w*\(/.test(call[0].text)) return rows
    count = rows.filter((row) => 'id' in row && row.id !== null).length
    draining.abort()
    return rows
  }
  const { draining, taken, until } = consume(this, wish)
  return until(() => taken.length === count).finally(() => {
    Database.prototype.attempt = attempt
  })
}
