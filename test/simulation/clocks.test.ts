import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import type { Millis } from '../../src/base/time.ts'
import { defineMap, defineQueue, defineTopic, type Troupe } from '../../src/entry/index.ts'
import { EPOCH } from '../../src/testing/simulation/world/event-queue.ts'
import { simulateWorkload } from '../workload/runner/simulate-workload.ts'
import { Scene } from './scene.ts'

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const sessions = defineMap<string>('sessions')
const ranged = defineMap<string>('ranged', { sharding: 'range' })
const presence = defineMap<string>('presence', { consistency: 'eventual', merge: 'last-writer-wins' })
const alarms = defineQueue<string>('alarms')
const events = defineTopic<string>('events', { partitions: 1 })

/** Stops all nodes, and starts those for which `errors` has the error of a clock. */
async function restart(scene: Scene, downMs: Millis, errors: readonly (Millis | undefined)[]): Promise<void> {
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  await scene.pass(downMs)
  for (const [at, error] of errors.entries()) if (error !== undefined) start(scene, at, error)
  await scene.pass(4000)
}

function start({ cluster }: Scene, at: number, error: Millis): void {
  const node = cluster.nodes[at] as NodeId
  cluster.restart(node)
  cluster.stepClock(node, error)
}

function expectPending(values: readonly unknown[], delivered: readonly string[]): void {
  expect([values, delivered]).toEqual([['in', 'in'], []])
}

function expectEnded(values: readonly unknown[], delivered: readonly string[]): void {
  expect([values, delivered.toSorted()]).toEqual([
    [undefined, undefined],
    ['at', 'delay', 'schedule'],
  ])
}

/** Sets deadlines of every kind, and tells how far each is from the true time. */
class Deadlines {
  readonly #scene: Scene
  readonly #troupe: Troupe
  readonly #delivered = new Map<string, Millis>()
  #due: Millis = 0

  constructor(scene: Scene, { troupe } = scene.application()) {
    this.#scene = scene
    this.#troupe = troupe
    this.#troupe.queue(alarms).work(({ value }) => void this.#delivered.set(value, scene.now))
  }

  async set(ms: Millis): Promise<void> {
    const [scene, troupe] = [this.#scene, this.#troupe]
    for (const map of [sessions, ranged]) await scene.settled(troupe.map(map).set('ann', 'first'))
    await scene.settled(troupe.queue(alarms).stats())
    this.#due = scene.now + ms
    this.#delivered.clear()
    const at = Math.round(EPOCH + this.#due)
    const keys = [sessions, ranged].map((map) => troupe.map(map).set('ann', 'in', { ttl: ms }))
    const messages = [troupe.queue(alarms).send('delay', { delay: ms }), troupe.queue(alarms).send('at', { at })]
    await scene.settled(
      Promise.all([...keys, ...messages, troupe.schedule(alarms, 'once', { at }, { value: 'schedule' })]),
    )
  }

  /** Expects that nothing has ended a second before its time, and everything at most `lateMs` after it. */
  async expectOnTime(lateMs: Millis = 1000): Promise<void> {
    const scene = this.#scene
    await scene.until(this.#due - 1000, () => false)
    expectPending(await this.#keys(), [...this.#delivered.keys()])
    await scene.until(this.#due + lateMs, () => false)
    expectEnded(await this.#keys(), [...this.#delivered.keys()])
  }

  #keys(): Promise<unknown[]> {
    const reads = [sessions, ranged].map(async (map) => (await this.#troupe.map(map).get('ann'))?.value)
    return this.#scene.settled(Promise.all(reads))
  }
}

describe('one wrong clock of three', () => {
  const cases = [DAY, -DAY].flatMap((error) => [0, 1, 2].map((wrong) => [error, wrong] as const))

  test.each(cases)('a clock that is %d ms off at node %d after a full stop moves no deadline', async (error, wrong) => {
    expect.hasAssertions()
    const scene = await Scene.begin({ shards: 3 })
    const deadlines = new Deadlines(scene)
    await deadlines.set(30_000)
    await restart(scene, 10_000, [0, 0, 0].with(wrong, error))
    await deadlines.expectOnTime()
    scene.close()
  })

  test.each([DAY, -DAY])(
    'a clock that is %d ms off moves no deadline while only one other node is up',
    async (error) => {
      expect.hasAssertions()
      const scene = await Scene.begin({ shards: 3 })
      const deadlines = new Deadlines(scene)
      await deadlines.set(30_000)
      await restart(scene, 10_000, [error, 0, undefined])
      await deadlines.expectOnTime()
      scene.close()
    },
  )

  test.each([false, true])(
    'if two nodes cannot tell how long a stop has lasted, the third one shortens no duration (after another stop: %s)',
    async (stopsAgain) => {
      expect.hasAssertions()
      const scene = await Scene.begin({ shards: 3 })
      const deadlines = new Deadlines(scene)
      await deadlines.set(HOUR)
      await restart(scene, MINUTE, [-MINUTE / 2, 0, undefined])
      await deadlines.set(30_000)
      if (stopsAgain) await restart(scene, 100, [0, 0, 0])
      else start(scene, 2, 0)
      await deadlines.expectOnTime(stopsAgain ? 3000 : 1000)
      scene.close()
    },
  )

  test.each([DAY, -DAY])('a founder whose clock is %d ms off does not set the time of the cluster', async (error) => {
    expect.hasAssertions()
    const scene = Scene.unfounded({ shards: 3 })
    scene.cluster.stepClock(scene.cluster.nodes[0] as NodeId, error)
    await scene.pass(5000)
    const deadlines = new Deadlines(scene)
    await deadlines.set(5000)
    await deadlines.expectOnTime()
    scene.close()
  })

  test('a leader whose clock stays a day ahead moves no deadline', async () => {
    const scene = await Scene.begin()
    const deadlines = new Deadlines(scene)
    await deadlines.set(12 * MINUTE)
    const { leader } = scene
    scene.cluster.stepClock(leader, DAY)
    const { troupe } = scene.application()
    for (let minute = 0; minute < 11; minute++) {
      await scene.settled(troupe.queue(defineQueue<number>('busy')).send(minute))
      await scene.pass(MINUTE)
    }
    expect(scene.leader).toBe(leader)
    await deadlines.expectOnTime(3000)
    scene.close()
  })

  test.each([DAY, -DAY])(
    'a node whose clock is %d ms off keeps the time of eventually consistent keys',
    async (error) => {
      const scene = await Scene.begin()
      const nodes = scene.cluster.nodes.slice(0, 2)
      scene.cluster.stepClock(nodes[0] as NodeId, error)
      const maps = nodes.map((node) => scene.application([node]).troupe.map(presence))
      for (const [at, map] of maps.entries()) await scene.settled(map.set(`${at}`, 'in', { ttl: 5000 }))
      const count = async (): Promise<number> =>
        (await scene.settled(Promise.all(maps.flatMap((map) => [map.get('0'), map.get('1')])))).filter(Boolean).length
      await scene.pass(4000)
      expect(await count()).toBe(4)
      await scene.pass(2000)
      expect(await count()).toBe(0)
      scene.close()
    },
  )
})

describe('a single node that has started with a wrong clock', () => {
  /** Starts the node wrong, and corrects its clock by a restart or while it runs. */
  async function corrected(
    error: Millis,
    how: string,
    meanwhile?: (troupe: Troupe) => Promise<unknown>,
  ): Promise<Scene> {
    const scene = await Scene.begin({ nodes: 1 })
    const deadlines = new Deadlines(scene)
    await deadlines.set(2000)
    await deadlines.expectOnTime()
    await restart(scene, 10_000, [error])
    await scene.settled(scene.application().troupe.map(sessions).set('bob', 'in', { ttl: HOUR }))
    if (meanwhile !== undefined) await scene.settled(meanwhile(scene.application().troupe))
    await scene.pass(3000)
    if (how === 'a restart') await restart(scene, 100, [0])
    else scene.cluster.stepClock(scene.leader, -error)
    await scene.pass(1500)
    return scene
  }
  const cases = [DAY, -DAY].flatMap((error) => ['a restart', 'a step'].map((how) => [error, how] as const))

  test.each(cases)(
    'after an error of %d ms and %s, deadlines are right, and a further stop counts',
    async (error, how) => {
      const scene = await corrected(error, how)
      const { troupe } = scene.application()
      await scene.settled(troupe.map(sessions).get('bob'))
      const [once, message] = [defineQueue<string>('other'), Math.round(EPOCH + scene.now + 30_000)]
      const delivered: Millis[] = []
      troupe.queue(once).work(() => void delivered.push(EPOCH + scene.now - message))
      await scene.settled(
        Promise.all([
          troupe.queue(once).send('at', { at: message }),
          troupe.queue(once).send('delay', { delay: 30_000 }),
        ]),
      )
      await scene.settled(troupe.map(sessions).set('eve', 'in', { ttl: 30_000 }))
      await restart(scene, 10_000, [0])
      expect((await scene.settled(troupe.map(sessions).get('eve')))?.ttl).toBeCloseTo(16_000, -3)
      await scene.pass(20_000)
      expect(delivered.map((ms) => Math.abs(ms) < 500)).toEqual([true, true])
      expect((await scene.settled(troupe.map(sessions).get('bob')))?.ttl).toBeGreaterThan(HOUR - MINUTE)
      scene.close()
    },
  )

  test.each(cases)(
    'after an error of %d ms and %s, schedules and new records show the right time',
    async (error, how) => {
      const ticks = defineQueue<string>('ticks')
      const scene = await corrected(error, how, (troupe) =>
        Promise.all([
          troupe.schedule(ticks, 'cron', { cron: '* * * * * *' }, { value: 'cron' }),
          troupe.schedule(ticks, 'every', { every: 1000 }, { value: 'every' }),
          troupe.schedule(ticks, 'from', { every: 1000, from: EPOCH }, { value: 'from' }),
        ]),
      )
      const { troupe } = scene.application()
      let fired: (readonly [string, boolean])[] = []
      const isNow = (time: number): boolean => Math.abs(EPOCH + scene.now - time) < 500
      troupe.queue(ticks).work(({ value, sentAt, headers }) => {
        fired.push([value, isNow(sentAt) && isNow(Number(headers['troupe-firing']?.split('@')[1]) / 1000)])
      })
      await scene.pass(1000)
      fired = []
      await scene.pass(2000)
      expect(fired.sort(([a], [b]) => a.localeCompare(b))).toEqual(
        ['cron', 'cron', 'every', 'every', 'from', 'from'].map((value) => [value, true]),
      )
      await scene.settled(troupe.topic(events).publish('now'))
      const [partition] = await scene.settled(troupe.topic(events).partitions())
      expect(isNow(partition?.newest ?? 0)).toBe(true)
      scene.close()
    },
  )

  test('a node that was founded a day behind keeps its keys when it follows its corrected clock', async () => {
    expect.hasAssertions()
    const scene = Scene.unfounded({ nodes: 1 })
    scene.cluster.stepClock(scene.cluster.nodes[0] as NodeId, -DAY)
    await scene.pass(5000)
    const application = scene.application()
    application.computer.stepWall(-DAY)
    const deadlines = new Deadlines(scene, application)
    await deadlines.set(12 * MINUTE)
    scene.cluster.stepClock(scene.leader, DAY)
    application.computer.stepWall(DAY)
    await deadlines.expectOnTime(3000)
    scene.close()
  })
})

test.each([1, 3])(
  'the sleep of %i computers counts for durations, but a step of their clocks does not',
  async (nodes) => {
    const scene = await Scene.begin({ nodes })
    const { troupe } = scene.application()
    const delivered: string[] = []
    troupe.queue(alarms).work(({ value }) => void delivered.push(value))
    await scene.settled(troupe.map(sessions).set('ann', 'in', { ttl: 3 * HOUR }))
    await scene.settled(troupe.queue(alarms).send('delay', { delay: HOUR }))
    const minutesLeft = async (): Promise<number> =>
      ((await scene.settled(troupe.map(sessions).get('ann')))?.ttl ?? 0) / MINUTE
    for (const node of scene.cluster.nodes) scene.cluster.roster.site(node).computer.sleep(2 * HOUR)
    await scene.pass(2000)
    expect([delivered, Math.round(await minutesLeft())]).toEqual([['delay'], 60])
    for (const node of scene.cluster.nodes) scene.cluster.stepClock(node, 2 * HOUR)
    await scene.pass(2000)
    expect(Math.round(await minutesLeft())).toBe(60)
    scene.close()
  },
)

test.each([1, 2, 3, 4])('nothing comes early under the wrong clocks of seed %i', async (seed) => {
  const { failure, history } = await simulateWorkload({ workload: 'clocks', seed })
  expect(failure, `npm run sim -- --workload clocks --seed ${seed}`).toBeUndefined()
  expect(history.length).toBeGreaterThan(10)
})
