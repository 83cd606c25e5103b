import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { defineEntity, type Troupe } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { groundsOf, NAMES, Site } from './site.ts'

/** The timers of each entity. */
const EACH = 10
/** The number of entities. */
const ENTITIES = Math.ceil(sizeOf('entity-timers', 5000) / EACH)
const TIMERS = ENTITIES * EACH
/** The time for setting all timers, after which the first one is due. */
const LEAD_MS = 10_000 + TIMERS / 4
/** The distance between the timers of an entity. All but the last one become due while the cluster is down. */
const STEP_MS = 100
/** The last timer of each entity is due this much later, when the cluster runs again. */
const LAST_MS = 20_000 + TIMERS / 4
const YEAR_MS = 365 * 86_400_000
/** Each program takes 64 timers at once. The timers of the programs of both kills stay leased for a while. */
const MOST_LEASED = 3 * NAMES.length * 64
const LONG_TIMEOUT = { timeout: 180_000 + TIMERS }

/** Clients need only the name and the types of this entity. The nodes run it: see `alarm-node.mjs`. */
const alarm = defineEntity('alarm', {
  state: () => ({ rings: [] as number[], early: 0 }),
  handlers: { set: (_self, _times: readonly number[]): void => {} },
  queries: { get: (self) => self.state },
})

/** Kills all programs, and then the server of PostgreSQL. */
async function killAll(site: Site): Promise<void> {
  await site.kill()
  if (site.server !== undefined) await site.killServer(0)
}

async function callEach(call: (id: string) => Promise<void>): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < ENTITIES) await call(`id-${next++}`)
  }
  await Promise.all(Array.from({ length: 128 }, work))
}

/** Watches the queue of timers while the cluster catches up, and makes an ordinary call at each look. */
class CatchUp {
  mostLeased = 0
  slowestCallMs = 0
  /** The calls that were answered although due timers still waited after them. */
  overtaking = 0
  readonly #troupe: Troupe
  #calls = 0

  constructor(troupe: Troupe) {
    this.#troupe = troupe
  }

  async untilLeft(most: number): Promise<void> {
    for (let isFirst = true; ; isFirst = false) {
      const began = performance.now()
      await this.#troupe
        .entity(alarm, `other-${this.#calls++}`)
        .with(LONG_TIMEOUT)
        .set([])
      // The first call waits for the start of the cluster.
      if (!isFirst) this.slowestCallMs = Math.max(this.slowestCallMs, Math.round(performance.now() - began))
      const { waiting, delayed, leased, dead } = await this.#troupe.queue(alarm.timers).stats(LONG_TIMEOUT)
      if (dead > 0) throw new Error(`${dead} timers have become dead letters`)
      if (waiting > 0) this.overtaking++
      this.mostLeased = Math.max(this.mostLeased, leased)
      if (waiting + delayed + leased <= most) return
      await sleep(250)
    }
  }
}

for (const [ground, where] of groundsOf(['nodes'])) {
  test(
    `each of ${TIMERS} timers fires once and not early, although all nodes are killed before they are due and while they catch up${where}`,
    async () => {
      await using site = await Site.prepare(ground, { file: 'alarm-node.mjs', ready: 'runs entities' })
      await site.start(NAMES, LONG_TIMEOUT.timeout)
      const troupe = await site.client()
      const distant = troupe.entity(alarm, 'distant').with(LONG_TIMEOUT)
      await distant.set([Date.now() + YEAR_MS])
      // On a slow machine, timers become due before all are set. The pause keeps them until the kill.
      await troupe.queue(alarm.timers).pause(LONG_TIMEOUT)
      const began = Date.now()
      const overdue = Array.from({ length: EACH - 1 }, (_, timer) => began + LEAD_MS + timer * STEP_MS)
      await callEach((id) =>
        troupe
          .entity(alarm, id)
          .with(LONG_TIMEOUT)
          .set([...overdue, began + LEAD_MS + LAST_MS]),
      )
      const setMs = Date.now() - began
      const { delayed } = await troupe.queue(alarm.timers).stats(LONG_TIMEOUT)
      await troupe.queue(alarm.timers).resume(LONG_TIMEOUT)
      await killAll(site)
      await sleep(Math.max(0, began + LEAD_MS + EACH * STEP_MS - Date.now()))

      const restarted = Date.now()
      const catchUp = new CatchUp(troupe)
      await site.start(NAMES, LONG_TIMEOUT.timeout)
      await catchUp.untilLeft(TIMERS / 2)
      await killAll(site)
      await site.start(NAMES, LONG_TIMEOUT.timeout)
      await catchUp.untilLeft(1)
      const firedMs = Date.now() - restarted

      const faults = { never: 0, twice: 0, early: 0 }
      await callEach(async (id) => {
        const { rings, early } = await troupe.entity(alarm, id).with(LONG_TIMEOUT).get()
        faults.never += EACH - rings.filter((count) => count > 0).length
        faults.twice += rings.filter((count) => count > 1).length
        faults.early += early
      })
      expect(await distant.get()).toEqual({ rings: [0], early: 0 })
      console.log(JSON.stringify({ timers: TIMERS, notDueAtKill: delayed - 1, setMs, firedMs, ...faults, catchUp }))
      expect(faults).toEqual({ never: 0, twice: 0, early: 0 })
      expect(catchUp.mostLeased).toBeLessThanOrEqual(MOST_LEASED)
      expect(catchUp.overtaking).toBeGreaterThan(0)
    },
    10 * LONG_TIMEOUT.timeout,
  )
}
