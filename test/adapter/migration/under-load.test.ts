/** Runs the example 17-engines.ts on each engine, and moves it to PostgreSQL and back while it places orders. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { defineMap, defineTopic, open } from '../../../src/entry/index.ts'
import { postgres } from '../../../src/entry/postgres.ts'
import { sizeOf } from '../../campaign.ts'
import { OUTPUT } from '../../examples/output.ts'
import { exampleFile } from '../../examples/program.ts'
import { troupe as command, endAll, freePorts, main, OsProcess, until } from '../../process/os-process.ts'
import { Postgres } from '../../process/postgres.ts'
import { hasKafka, KafkaServer } from '../kafka-server.ts'
import { all, closeAll, closedLater, LONG_TIMEOUT } from './stage.ts'

const EXAMPLE = '17-engines.ts'
const SMALL = 3000
const KEYS = sizeOf('migration', SMALL)
const ORDERS_BETWEEN = 30
const users = defineMap<{ readonly name: string; readonly notes: string }>('users')
const deliveries = defineTopic<string>('deliveries', { partitions: 6 })

describe.skipIf(Postgres.programs() === undefined)('the example for all engines (skipped without PostgreSQL)', () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-migration-'))
  const example = exampleFile(EXAMPLE)
  const start = (environment: Record<string, string>): OsProcess =>
    new OsProcess(process.execPath, [example], environment)
  let server: Postgres
  const database = async (name: string): Promise<string> => {
    await server.run(`CREATE DATABASE ${name}`)
    const url = server.address.replace(/postgres$/, name)
    const driver = postgres(url)
    await driver.connect?.(LONG_TIMEOUT)
    await driver.close()
    return url
  }
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterEach(closeAll)
  afterAll(async () => {
    await server?.end()
    await endAll()
    rmSync(directory, { recursive: true, force: true })
  })

  test.skipIf(!hasKafka)('runs unchanged on PostgreSQL with three brokers of Kafka', async () => {
    const brokers = await KafkaServer.startCluster(3)
    try {
      const environment = {
        DATABASE_URL: await database('mixed'),
        KAFKA_BROKERS: brokers.map(({ address }) => address).join(),
      }
      expect(await start(environment).ended).toMatchObject({ code: 0, stdout: `${OUTPUT[EXAMPLE]?.join()}\n` })
    } finally {
      await Promise.all(brokers.map((broker) => broker.end()))
    }
  })

  test(
    `moves with ${KEYS} keys to PostgreSQL and back under load, and nothing is lost or doubled`,
    async () => {
      const address = `127.0.0.1:${(await freePorts(1))[0]}`
      const node = new OsProcess(process.execPath, [main, 'start', '--listen', address, '--data-dir', directory])
      const url = await database('shop')
      const own = closedLater(await open({ connect: [address], waitForCluster: LONG_TIMEOUT.timeout }))
      await fill(own)
      const places = [
        {
          url: `troupe://${address}`,
          environment: { TROUPE_CONNECT: address },
          tool: () => open({ connect: [address] }),
        },
        {
          url,
          environment: { DATABASE_URL: url },
          tool: async () => (await open({ driver: postgres(url) })) as Troupe,
        },
      ] as const
      const endless = { ORDERS: `${Number.MAX_SAFE_INTEGER}` }
      let program = start({ ...places[0].environment, ...endless })
      const reports = []
      for (const [from, to] of [places, places.toReversed()] as const) {
        if (from === undefined || to === undefined) continue
        await morePlaced(closedLater(await from.tool()))
        const began = performance.now()
        expect(await command(['migrate', from.url, to.url, '--prepare'])).toMatchObject({ code: 0 })
        const prepared = performance.now()
        const next = start({ ...to.environment, ...endless })
        const moved = await command(['migrate', from.url, to.url, '--json'])
        expect([moved.code, moved.stderr]).toEqual([0, expect.any(String)])
        const { pauseMs, comparisons } = JSON.parse(moved.stdout.trim().split('\n').at(-1) ?? '')
        expect(comparisons[0].target.count).toBeGreaterThan(KEYS)
        expect(await program.ended).toMatchObject({ code: 1, stderr: expect.stringContaining('MIGRATED') })
        const seconds = [prepared - began, performance.now() - prepared].map((ms) => Math.round(ms / 1000))
        reports.push({ to: to.url.split(':')[0], seconds, pauseMs: Math.round(pauseMs) })
        program = next
      }
      const back = closedLater(await places[0].tool())
      await morePlaced(back)
      await program.end('SIGKILL')
      const { code, stdout } = await start({ ...places[0].environment, ORDERS: '0' }).ended
      expect([code, stdout]).toEqual([0, expect.stringMatching(/^placed (\d+), packed \1, delivered \1\n$/)])
      const times = (await valuesOf(back, 'placed-at')).sort((one, other) => one - other)
      const records = (await back.topic(deliveries).partitions()).reduce((sum, partition) => sum + partition.records, 0)
      expect([records, new Set(await valuesOf(back, 'reported'))]).toEqual([times.length, new Set([1])])
      const longestGapMs = times.reduce((most, time, at) => Math.max(most, time - (times[at - 1] ?? time)), 0)
      console.log(JSON.stringify({ keys: KEYS, orders: times.length, reports, longestGapMs }))
      // Only a campaign may check a limit of time.
      expect(longestGapMs).toBeLessThan(KEYS > SMALL ? 10_000 : Number.POSITIVE_INFINITY)
      await closeAll()
      await node.end()
    },
    600_000 + KEYS,
  )
})

async function fill(troupe: Troupe): Promise<void> {
  for (let first = 0; first < KEYS; first += 1000) {
    const names = Array.from({ length: Math.min(1000, KEYS - first) }, (_, at) => `user-${first + at}`)
    await Promise.all(names.map((name) => troupe.map(users).set(name, { name, notes: 'x'.repeat(60) }, LONG_TIMEOUT)))
  }
}

/** Waits until the running program has placed further orders. */
async function morePlaced(troupe: Troupe): Promise<void> {
  const count = async (): Promise<number> =>
    (await troupe.map(defineMap<number>('totals')).get('orders', LONG_TIMEOUT))?.value ?? 0
  const before = await count()
  await until(async () => (await count()) >= before + ORDERS_BETWEEN)
}

async function valuesOf(troupe: Troupe, map: string): Promise<number[]> {
  return (await all(troupe.map(defineMap<number>(map)).scan(LONG_TIMEOUT))).map(({ value }) => value)
}
