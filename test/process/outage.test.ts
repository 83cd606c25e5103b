import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { SETUPS } from '../adapter/postgres-setups.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { forEach, LONG_TIMEOUT } from './order-books.ts'
import { troupe as command } from './os-process.ts'
import { groundsOf, Site } from './site.ts'

const ORDERS = Array.from({ length: sizeOf('outage', 40) }, (_, at) => ({ id: `o${at}`, isSaga: at % 2 === 0 }))

/** Lists the calls of each order. A `'` marks a call whose idempotency key differs from that of its first. */
function callsIn(file: string): Map<string, string[]> {
  const [calls, keys] = [new Map<string, string[]>(), new Map<string, string>()]
  for (const line of readFileSync(file, 'utf8').trim().split('\n')) {
    const [id = '', step = '', key = ''] = line.split(' ')
    const first = keys.get(`${id} ${step}`) ?? key
    keys.set(`${id} ${step}`, first)
    calls.set(id, [...(calls.get(id) ?? []), first === key ? step : `${step}'`])
  }
  return calls
}

for (const [ground] of groundsOf(['nodes', 'single'])) {
  test(
    `one command finishes ${ORDERS.length} runs that an outage has failed, and repeats only undone steps, on ${ground === 'nodes' ? 'three nodes' : SETUPS[ground]}`,
    async () => {
      const folder = mkdtempSync(join(tmpdir(), 'troupe-outage-'))
      onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
      await using site = await Site.prepare(ground, { file: 'outage-node.mjs', ready: 'executes orders' })
      site.words = [folder]
      await site.start()
      const orders = (await site.client()).workflow('order')
      const times = [performance.now()]
      await forEach(ORDERS, async ({ id, isSaga }) => {
        const run = await orders.start(isSaga, { id, ...LONG_TIMEOUT })
        await expect(run.result(LONG_TIMEOUT)).rejects.toThrow('the provider is down')
      })
      times.push(performance.now())

      writeFileSync(join(folder, 'is-up'), '')
      const { code, stdout } = await command(['workflow', 'retry', 'order', '--code', '503', ...site.flags])
      expect([code, stdout]).toEqual([0, `retried ${ORDERS.length} runs\n`])
      times.push(performance.now())
      await forEach(ORDERS, async ({ id }) => {
        await orders.run(id).result(LONG_TIMEOUT)
      })
      times.push(performance.now())

      const [failing, retrying, rest] = times.slice(1).map((time, at) => Math.round(time - (times[at] ?? 0)))
      if (IS_CAMPAIGN) console.log(JSON.stringify({ runs: ORDERS.length, ms: { failing, retrying, rest } }))
      const calls = callsIn(join(folder, 'calls'))
      const saga = "reserve confirm charge release reserve' charge' ship"
      const wrong = ORDERS.map(({ id, isSaga }) => ({ id, isSaga, made: calls.get(id)?.join(' ') })).filter(
        ({ isSaga, made }) => made !== (isSaga ? saga : 'reserve confirm charge charge ship'),
      )
      expect(wrong.slice(0, 20)).toEqual([])
    },
    2 * LONG_TIMEOUT.timeout + 100 * ORDERS.length,
  )
}
