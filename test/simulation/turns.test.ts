/** Every transaction ends, whoever else wants its keys. */

import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { TURN_LIMIT_MS } from '../../src/base/limit.ts'
import type { Millis } from '../../src/base/time.ts'
import { defineMap, defineQueue, type Transaction } from '../../src/entry/index.ts'
import { GET, MARKED_GET } from '../../src/native/client/map/record.ts'
import { readMarked } from '../../src/native/format/wire/moment.ts'
import type { Computer } from '../../src/testing/simulation/world/computer.ts'
import { type Application, Scene, type SceneOptions } from './scene.ts'

const accounts = defineMap<number>('accounts')
const LONG = { tags: 'long' } as const
let scene: Scene
let timers: Computer

async function begin(options: SceneOptions = {}): Promise<void> {
  scene = await Scene.begin({ nodes: 1, shards: 4, ...options })
  timers = scene.application().computer
}

afterEach(() => scene.close())

function sleep(duration: Millis): Promise<void> {
  return new Promise((resolve) => void timers.at(timers.now() + duration, resolve))
}

async function transfer({ get, set }: Transaction, work?: () => Promise<void>): Promise<void> {
  const [ann = 0, bob = 0] = await Promise.all([get(accounts, 'ann'), get(accounts, 'bob')])
  await work?.()
  set(accounts, 'ann', ann - 1)
  set(accounts, 'bob', bob + 1)
}

/** Increments some keys every 40 ms. `stop` resolves with the number of writes and the longest wait of one. */
function increments(
  keys: readonly string[],
  { troupe }: Application = scene.application(),
): { stop(): Promise<{ count: number; slowestMs: Millis }> } {
  const map = troupe.map(accounts)
  const seen = { count: 0, slowestMs: 0 }
  let isOn = true
  const running = (async (): Promise<void> => {
    for (; isOn; seen.count++) {
      const began = scene.now
      await map.increment(keys[seen.count % keys.length] ?? '')
      seen.slowestMs = Math.max(seen.slowestMs, scene.now - began)
      await sleep(40)
    }
  })()
  const stop = async (): Promise<typeof seen> => {
    isOn = false
    await scene.settled(running)
    return seen
  }
  return { stop }
}

async function balance(troupe: Troupe, key: string): Promise<number | undefined> {
  return (await scene.settled(troupe.map(accounts).get(key)))?.value
}

/** Lets a transaction lose once. Resolves when its second run begins, which never ends. */
async function hangInTurn({ troupe }: Application, firstMs: Millis): Promise<void> {
  const other = scene.application().troupe.map(accounts)
  let runs = 0
  const work = (): Promise<void> =>
    ++runs === 1 ? other.increment('bob').then(() => sleep(firstMs)) : new Promise(() => {})
  troupe.transaction((t) => transfer(t, work), { timeout: 60_000 }).catch(() => {})
  await scene.until(scene.now + 20_000, () => runs === 2)
}

test.each([1, 4])(
  'a slow transaction keeps its turn while its rivals wait with the same message (%i shards)',
  LONG,
  async (shards) => {
    await begin({ shards })
    const notes = defineQueue<number>('notes')
    const change = async (t: Transaction, work?: () => Promise<void>): Promise<void> => {
      await transfer(t, work)
      for (const key of 'abcdef') t.emit(notes, 1, { key })
    }
    let [isOn, runs] = [true, 0]
    const rivals = [scene.application(), scene.application()].map(async ({ troupe }) => {
      for (; isOn; await sleep(100)) await troupe.transaction((t) => change(t))
    })
    const work = (): Promise<void> => {
      runs++
      return sleep(400)
    }
    await scene.settled(scene.application().troupe.transaction((t) => change(t, work)))
    isOn = false
    await scene.settled(Promise.all(rivals))
    expect(runs).toBe(2)
  },
)

test.each([1, 4])(
  'sixteen programs with %i callers each commit in at most three runs on average',
  LONG,
  async (callers) => {
    await begin({ delayMs: 2 })
    const programs = Array.from({ length: 16 }, () => scene.application().troupe)
    const calls = 12 / callers
    let runs = 0
    const count = async (): Promise<void> => {
      runs++
    }
    const loop = async (troupe: Troupe): Promise<void> => {
      for (let call = 0; call < calls; call++) await troupe.transaction((t) => transfer(t, count))
    }
    await scene.settled(Promise.all(programs.flatMap((troupe) => Array.from({ length: callers }, () => loop(troupe)))))
    expect(await balance(scene.application().troupe, 'bob')).toBe(16 * 12)
    expect(runs / (16 * 12)).toBeLessThanOrEqual(3)
  },
)

test.each([300, 4000])(
  'a function of %i ms commits in its second run, while increments go on',
  LONG,
  async (workMs) => {
    await begin()
    const { troupe } = scene.application()
    const counting = increments(['bob'])
    let runs = 0
    const work = (): Promise<void> => {
      runs++
      return sleep(workMs)
    }
    await scene.settled(troupe.transaction((t) => transfer(t, work)))
    const { count } = await counting.stop()
    expect([runs, await balance(troupe, 'bob')]).toEqual([2, count + 1])
  },
)

test('a function that outlasts a turn holds up no write, and its timeout names the cause', LONG, async () => {
  await begin()
  const { troupe } = scene.application()
  const counting = increments(['bob'])
  const slow = troupe.transaction((t) => transfer(t, () => sleep(9000)), { timeout: 20_000 })
  expect(await scene.settled(slow.catch((error: unknown) => error))).toMatchObject({
    code: 'TIMEOUT',
    outcome: 'failed',
    message: expect.stringMatching(/took 9\d{3} ms.*8000 ms.*before the transaction/),
  })
  expect((await counting.stop()).slowestMs).toBeLessThan(1000)
})

test('a function that outlasts a turn commits once its keys are quiet', LONG, async () => {
  await begin()
  const { troupe } = scene.application()
  const counting = increments(['bob'])
  const slow = troupe.transaction((t) => transfer(t, () => sleep(9000)), { timeout: 20_000 })
  await scene.pass(1000)
  const { count } = await counting.stop()
  await scene.settled(slow)
  expect(await balance(troupe, 'bob')).toBe(count + 1)
})

test(
  'a function that writes a new key in each run commits in its second, while its own program increments',
  LONG,
  async () => {
    await begin()
    const program = scene.application()
    const counting = increments(['bob'], program)
    let runs = 0
    const use = async (t: Transaction): Promise<void> => {
      await transfer(t, () => sleep(200))
      t.set(accounts, `receipt ${++runs}`, 1)
    }
    await scene.settled(program.troupe.transaction(use))
    await counting.stop()
    expect(runs).toBe(2)
  },
)

test.each([
  ['hangs', 10, 1500],
  ['dies', 10, 1500],
  ['hangs', 7000, TURN_LIMIT_MS + 500],
])(
  'a program that %s in its turn after a run of %i ms holds up no read, and no write for %i ms',
  LONG,
  async (how, firstMs, mostMs) => {
    await begin()
    const [holder, { troupe }] = [scene.application(), scene.application()]
    await hangInTurn(holder, firstMs)
    if (how === 'dies') holder.computer.powerOff()
    const began = scene.now
    expect(await balance(troupe, 'bob')).toBe(1)
    expect(scene.now - began).toBeLessThan(100)
    await scene.settled(troupe.map(accounts).increment('bob'))
    expect(scene.now - began).toBeGreaterThan(900)
    expect(scene.now - began).toBeLessThan(mostMs)
  },
)

test(
  'a distant program reads keys of sixteen shards at one moment, and holds writers up for two round trips',
  LONG,
  async () => {
    // A leader mostly names the moment of the first reads, which then need no second round.
    const unmarked = vi
      .spyOn(MARKED_GET, 'decode')
      .mockImplementation((bytes, operation) => GET.decode(readMarked(bytes).answer, operation))
    onTestFinished(() => unmarked.mockRestore())
    await begin({ shards: 16 })
    const keys = Array.from({ length: 64 }, (_, at) => `account ${at}`)
    const { troupe, computer } = scene.application()
    computer.lagMs = 110
    const counting = increments(keys)
    await scene.pass(500)
    await scene.settled(troupe.transaction((t) => Promise.all(keys.map((key) => t.get(accounts, key)))))
    const { slowestMs } = await counting.stop()
    expect(slowestMs).toBeGreaterThan(100)
    expect(slowestMs).toBeLessThan(500)
  },
)

test('a distant program changes keys of sixteen shards in its second run, while increments go on', LONG, async () => {
  await begin({ shards: 16 })
  const keys = Array.from({ length: 64 }, (_, at) => `account ${at}`)
  const { troupe, computer } = scene.application()
  computer.lagMs = 110
  const counting = increments(keys)
  let runs = 0
  const double = async ({ get, set }: Transaction): Promise<void> => {
    runs++
    await Promise.all(keys.map(async (key) => set(accounts, key, 2 * ((await get(accounts, key)) ?? 0))))
  }
  await scene.settled(troupe.transaction(double))
  expect(runs).toBe(2)
  expect((await counting.stop()).slowestMs).toBeLessThan(1000)
})

test('a function that writes another of the keys that it reads in each run commits in its third', LONG, async () => {
  await begin({ shards: 1 })
  const keys = 'abcdefghijkl'.split('')
  const counting = increments(['next'])
  let runs = 0
  const chosen = scene.application().troupe.transaction(async (t) => {
    runs++
    const [next = 0] = await Promise.all(['next', ...keys].map((key) => t.get(accounts, key)))
    await sleep(200)
    t.set(accounts, keys[next % keys.length] ?? '', next)
  })
  await scene.settled(chosen)
  await counting.stop()
  expect(runs).toBeLessThanOrEqual(3)
})
