/** Gives each test of a file a schema of its own on one PostgreSQL server. */

import { Client } from 'pg'
import { afterAll, beforeAll, beforeEach, onTestFinished } from 'vitest'
import { type PostgresDriver, type PostgresOptions, postgres } from '../../src/adapter/postgres/postgres.ts'
import { open } from '../../src/platform/open.ts'
import { until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

export class Schemas {
  #server: Postgres | undefined
  #tests = 0

  /** Call this in `describe`. */
  constructor(...settings: readonly string[]) {
    beforeAll(async () => {
      this.#server = await Postgres.start(...settings)
    })
    beforeEach(() => {
      this.#tests++
    })
    afterAll(() => this.#server?.end())
  }

  get server(): Postgres {
    if (this.#server === undefined) throw new Error('the server has not started')
    return this.#server
  }

  get name(): string {
    return `test_${this.#tests}`
  }

  driver(options?: PostgresOptions): PostgresDriver {
    return postgres(this.server.address, { schema: this.name, ...options })
  }

  async open(options?: Omit<Parameters<typeof open>[0], 'driver'>, driver = this.driver()) {
    const troupe = await open({ ...options, driver })
    onTestFinished(() => troupe.close())
    return troupe
  }

  /** Opens a connection. Its function runs SQL in which `@.` stands for the schema, and returns the first cell. */
  async session(): Promise<(text: string) => Promise<unknown>> {
    const client = await new Client(this.server.address).connect()
    onTestFinished(() => client.end())
    return async (text) =>
      (await client.query({ text: text.replaceAll('@.', `${this.name}.`), rowMode: 'array' })).rows?.[0]?.[0]
  }

  async untilBlocked(count = 1): Promise<void> {
    await until(async () => Number(await this.server.run('SELECT count(*) FROM pg_locks WHERE NOT granted')) >= count)
  }
}
