import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { Elections, FacetDriver, Hold, Leases, Locks, Maps } from '../../../../src/contract/contract.ts'
import { World as Engines } from '../../native/client/world.ts'
import { openWith } from '../message/open-with.ts'
import { openWorld, settle } from '../message/world.ts'

const DAY_MS = 86_400_000
const never = (): Promise<never> => new Promise(() => undefined)

/** The memory driver with locks that a test can lose, or whose release fails. */
function withHolds(alter: (hold: Hold, lost: AbortController) => Hold): FacetDriver {
  const { driver } = openWorld()
  const { locks: lease } = driver
  const facet: Locks & Elections & Leases = {
    acquire: async (name, options) => {
      const lost = new AbortController()
      return alter({ ...(await lease.acquire(name, options)), lost: lost.signal }, lost)
    },
    observe: lease.observe.bind(lease),
    verify: lease.verify.bind(lease),
    lease: lease.lease.bind(lease),
    locks: lease.locks.bind(lease),
  }
  return { ...driver, locks: facet, elections: facet }
}

/** A Troupe whose offices are lost when a test calls `lose`. */
function losing(): { troupe: Troupe; lose: () => void } {
  let latest: AbortController | undefined
  const driver = withHolds((hold, lost) => {
    latest = lost
    return hold
  })
  return { troupe: openWith(driver), lose: () => latest?.abort(new TroupeError('LEASE_LOST', 'out of touch')) }
}

function connected(): { engines: Engines; troupe: Troupe } {
  const engines = new Engines()
  const { time } = engines
  const parts = { driver: engines.driver(), clock: time, scheduler: time, random: new SeededRandom(7) }
  return { engines, troupe: createTroupe(parts) }
}

describe('a singleton', () => {
  test('a process can wait to be elected for a `singleton` task for longer than the longest timer of Node', async () => {
    const { troupe, pass } = openWorld()
    let end: unknown
    void troupe.singleton('s', never)
    void troupe.singleton('s', never).catch((error: unknown) => {
      end = error
    })
    await pass(60 * DAY_MS)
    expect(end).toBeUndefined()
  })

  test('if the task of a `singleton` ends because its process has lost the election, the task runs again once the process is elected again', async () => {
    const { troupe, lose } = losing()
    const runs: number[] = []
    const end = troupe.singleton('s', async ({ signal }) => {
      runs.push(runs.length)
      if (runs.length === 1) lose()
      while (!signal.aborted && runs.length < 2) await settle()
      return 'done'
    })
    expect([await end, runs.length]).toEqual(['done', 2])
  })

  test('a `singleton` task that never reads its signal counts as done when it ends, even if its process lost the leadership meanwhile', async () => {
    const { troupe, lose } = losing()
    let runs = 0
    const end = troupe.singleton('s', () => {
      lose()
      return ++runs
    })
    expect(await end).toBe(1)
  })

  test('a `singleton` task that ends after its signal has aborted runs again, whatever error it throws', async () => {
    const { troupe, lose } = losing()
    const aborted = Object.assign(new Error('The operation was aborted'), { name: 'AbortError' })
    let runs = 0
    const end = troupe.singleton('s', ({ signal }) => {
      runs += 1
      if (runs === 2) return 'again'
      lose()
      throw signal.aborted ? aborted : new Error('not lost')
    })
    expect(await end).toBe('again')
  })

  test('a `singleton` runs its task again after an outage, and rejects with any other error', async () => {
    const { troupe, lose } = losing()
    const outage = new Error('cannot save', { cause: new TroupeError('NO_QUORUM', 'gone') })
    const thrown = [outage, new Error('broken')]
    const end = troupe.singleton('s', () => {
      lose()
      throw thrown.shift()
    })
    await expect(end).rejects.toThrow('broken')
  })
})

test('`withLock` returns the result of its function even if it fails to release the lock', async () => {
  const gone = new TroupeError('UNREACHABLE', 'no node answers')
  const troupe = openWith(withHolds((hold) => ({ ...hold, release: () => Promise.reject(gone) })))
  expect(await troupe.withLock('l', () => 'paid')).toBe('paid')
  await expect(troupe.withLock('m', () => Promise.reject(new Error('not paid')))).rejects.toThrow('not paid')
  await expect((await troupe.lock('n')).release()).rejects.toStrictEqual(gone)
})

describe('the task of once', () => {
  test('if the result of a `once` task cannot be stored, the task does not run again, and only its caller gets the result', async () => {
    const { troupe, warnings } = openWorld()
    let runs = 0
    const migrate = (): unknown => ({ count: ++runs, parse: () => 1 })
    expect(await troupe.once('o', migrate)).toMatchObject({ count: 1 })
    await expect(troupe.once('o', migrate)).rejects.toThrow('has run, but its result could not be stored')
    expect([runs, warnings]).toEqual([1, []])
  })

  test('if storing the result of a `once` task fails for a moment, the result is stored later and the task does not run again', async () => {
    const { driver, time, pass } = openWorld()
    let refusals = 3
    const set: Maps['set'] = async (...given) => {
      if (refusals-- > 0) throw new TroupeError('OVERLOADED', 'too much')
      return driver.maps.set(...given)
    }
    const { maps } = driver
    const bound = { get: maps.get.bind(maps), set, delete: maps.delete.bind(maps) }
    const store = { ...bound, scan: maps.scan.bind(maps), watch: maps.watch.bind(maps) }
    const parts = { clock: time, scheduler: time, random: new SeededRandom(7) }
    const troupe = createTroupe({ driver: { ...driver, maps: store }, ...parts })
    let runs = 0
    const ends = [troupe.once('o', () => ++runs)]
    await pass(5000)
    ends.push(troupe.once('o', () => ++runs))
    expect(await Promise.all(ends)).toEqual([1, 1])
  })
})

describe('during an outage of a minute', () => {
  test('calls that wait for latches, barriers, `once` tasks and locks continue to wait through an outage of a minute', async () => {
    const { engines, troupe } = connected()
    await engines.time.until(troupe.map(defineMap('m')).get('k'))
    for (const engine of engines.engines) engine.crash()
    const ends: string[] = []
    const waits = {
      latch: troupe.latch('l', 1).wait(),
      barrier: troupe.barrier('b', 1).arrive(),
      once: troupe.once('o', () => 'done'),
      office: troupe.campaign('c'),
    }
    for (const [name, wait] of Object.entries(waits)) {
      wait.then(
        () => ends.push(name),
        (error: TroupeError) => ends.push(`${name}: ${error.code}`),
      )
    }
    await engines.time.advance(60_000)
    expect(ends).toEqual([])
    for (const engine of engines.engines) engine.isUp = true
    await engines.time.until(troupe.latch('l', 1).countDown())
    await engines.time.advance(3000)
    expect(ends.sort()).toEqual(['barrier', 'latch', 'office', 'once'])
  })

  test('a lock that could not be released during an outage is released afterwards', async () => {
    const { engines, troupe } = connected()
    const lock = await engines.time.until(troupe.lock('l', { ttl: 3_600_000 }))
    for (const engine of engines.engines) engine.crash()
    const first = lock.release({ timeout: 500 })
    await expect(engines.time.until(first)).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'unknown' })
    for (const engine of engines.engines) engine.isUp = true
    const next = await engines.time.until(troupe.lock('l', { timeout: 5000 }))
    expect(next.token > lock.token).toBe(true)
  })
})

test('a call that waits for a lock rejects with the reason of its signal when that aborts, and with TIMEOUT when its time is over', async () => {
  const { engines, troupe } = connected()
  await engines.time.until(troupe.map(defineMap('m')).get('k'))
  engines.conduct = () => 'execute-silently'
  const stop = new AbortController()
  const told = troupe.lock('l', { signal: stop.signal }).catch((error: unknown) => error)
  const late = troupe.lock('m', { timeout: 1000 }).catch((error: unknown) => error)
  await engines.time.settle()
  const reason = new Error('told to stop')
  stop.abort(reason)
  expect(await engines.time.until(told)).toBe(reason)
  expect(await engines.time.until(late)).toMatchObject({ code: 'TIMEOUT' })
})
