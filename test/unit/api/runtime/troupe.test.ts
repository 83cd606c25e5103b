import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../../../src/api/runtime/parts.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'

const clock = { now: () => 0, wallTime: () => 0 }
const numbers = defineMap<number>('numbers')

function troupeOf(parts: Partial<TroupeParts> = {}): Troupe {
  return createTroupe({
    driver: memoryDriver(),
    clock,
    scheduler: new EventQueue(),
    random: new SeededRandom(1),
    ...parts,
  })
}

describe('a Troupe', () => {
  test('two handles on the same map share its entries', async () => {
    const troupe = troupeOf()
    await troupe.map(numbers).set('a', 1)
    expect((await troupe.map(defineMap<number>('numbers')).get('a'))?.value).toBe(1)
  })

  test('troupe.map refuses a name instead of a definition', () => {
    expect(() => troupeOf().map('numbers' as unknown as typeof numbers)).toThrow(
      "`definition` must be the result of defineMap(), got 'numbers'",
    )
  })

  test("`status` and `outcome` of a Troupe return the driver's answers, and refuse unknown options", async () => {
    const troupe = troupeOf()
    expect((await troupe.cluster.status()).cluster).toBe('memory')
    expect(await troupe.outcome('7')).toBe('unknown')
    await expect(troupe.cluster.status({ timout: 1 } as object)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(troupe.outcome(7 as unknown as string)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

test('health checks fail as soon as a program has announced its end with `retire`, while its calls still work', async () => {
  const time = new EventQueue()
  const troupe = troupeOf({ scheduler: time })
  expect(await troupe.health()).toEqual({ isReady: true, isWritable: true, reasons: [] })
  const retired = troupe.retire()
  expect(await troupe.health()).toMatchObject({ isReady: false, reasons: ['CLOSED: this program is about to end.'] })
  await troupe.map(numbers).set('a', 1)
  expect(time.step(4_999)).toBe(false)
  expect(time.step(5_000)).toBe(true)
  await retired
})

test('`retire` of a Troupe does not wait if no load balancer has asked for its health', async () => {
  expect(await troupeOf().retire()).toBeUndefined()
})

describe('close', () => {
  test('`close` of a Troupe aborts its signal, then closes the driver and the other parts, only once', async () => {
    const steps: string[] = []
    const driver = memoryDriver()
    const troupe = troupeOf({
      driver: { ...driver, close: async () => void steps.push('driver') },
      close: async () => void steps.push('rest'),
    })
    troupe.signal.addEventListener('abort', () => steps.push('signal'))
    await Promise.all([troupe.close(), troupe.close(), troupe[Symbol.asyncDispose]()])
    expect(steps).toEqual(['signal', 'driver', 'rest'])
    expect(troupe.signal.reason).toMatchObject({ code: 'CLOSED' })
  })

  test('calls after close reject with CLOSED', async () => {
    const troupe = troupeOf()
    await troupe.close()
    await expect(troupe.map(numbers).get('a')).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('`close` of a Troupe closes the other parts even if the driver fails to close', async () => {
    const steps: string[] = []
    const broken = new Error('broken')
    const troupe = troupeOf({
      driver: { ...memoryDriver(), close: () => Promise.reject(broken) },
      close: async () => void steps.push('rest'),
    })
    await expect(troupe.close()).rejects.toBe(broken)
    expect(steps).toEqual(['rest'])
  })
})

describe('a loop over changes', () => {
  async function follow(troupe: Troupe, signal?: AbortSignal): Promise<string> {
    const changes = troupe.map(numbers).watch(signal === undefined ? {} : { signal })
    for await (const change of changes) return change.key
    return 'ended'
  }

  test('a watch ends without an error when the Troupe closes or drains, with and without its signal', async () => {
    for (const end of ['close', 'drain'] as const) {
      const troupe = troupeOf()
      const loops = [follow(troupe), follow(troupe, troupe.signal)]
      await troupe[end]()
      expect(await Promise.all(loops)).toEqual(['ended', 'ended'])
    }
  })

  test('a watch throws when the engine fails, and when its own signal aborts', async () => {
    const engine = new AbortController()
    const troupe = troupeOf({ failed: engine.signal })
    const own = new AbortController()
    const loops = [follow(troupe, troupe.signal), follow(troupe, own.signal)]
    engine.abort(new Error('the disk is gone'))
    own.abort(new Error('enough'))
    await expect(loops[0]).rejects.toThrow('the disk is gone')
    await expect(loops[1]).rejects.toThrow('enough')
  })
})

describe('drain', () => {
  test('`drain` of a Troupe aborts its signal, hands the leaderships of its node over within the timeout, and closes', async () => {
    const steps: string[] = []
    const troupe = troupeOf({
      drain: async (timeout) => void steps.push(`drain ${timeout}`),
      close: async () => void steps.push('close'),
    })
    troupe.signal.addEventListener('abort', () => steps.push('signal'))
    await Promise.all([troupe.drain({ timeout: 7 }), troupe.drain()])
    await troupe.close()
    expect(steps).toEqual(['signal', 'drain 7', 'close'])
  })

  test('calls still work while `drain` hands over the leaderships', async () => {
    const revisions: bigint[] = []
    const troupe = troupeOf({
      drain: async () => void revisions.push((await troupe.map(numbers).set('last', 1)).revision),
    })
    await troupe.drain()
    expect(revisions).toEqual([1n])
    await expect(troupe.map(numbers).get('last')).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('`drain` waits for writes under way, at most until its timeout', async () => {
    const time = new EventQueue()
    const driver = memoryDriver()
    const steps: string[] = []
    let settle = (): void => {}
    const settled = (): Promise<void> => new Promise((resolve) => (settle = resolve))
    const troupe = () =>
      troupeOf({
        driver: { ...driver, settled },
        clock: time,
        scheduler: time,
        drain: async () => void steps.push('drain'),
      })
    const waiting = troupe().drain({ timeout: 1000 })
    await new Promise((resolve) => setImmediate(resolve))
    steps.push('settled')
    settle()
    await waiting
    const late = troupe().drain({ timeout: 1000 })
    await new Promise((resolve) => setImmediate(resolve))
    steps.push('late')
    while (time.step(1000));
    await late
    expect(steps).toEqual(['settled', 'drain', 'late', 'drain'])
  })

  test('`drain` closes the node even if it could not hand over its leaderships', async () => {
    const troupe = troupeOf({ drain: () => Promise.reject(new Error('no majority')) })
    await expect(troupe.drain()).resolves.toBeUndefined()
    await expect(troupe.map(numbers).get('a')).rejects.toMatchObject({ code: 'CLOSED' })
  })
})

test("when the engine fails, the signal of the Troupe aborts with the engine's error", () => {
  const engine = new AbortController()
  const troupe = troupeOf({ failed: engine.signal })
  const error = new Error('the disk is gone')
  engine.abort(error)
  expect(troupe.signal.reason).toBe(error)
})
