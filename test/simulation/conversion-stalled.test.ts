/** Stalls a conversion or its cancellation at one point after the other, and lets it go on after another run. */

import { expect, onTestFinished, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { defineMap, type MapDefinition, type MapOptions, type Troupe } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'
import { LONG_TIMEOUT, stall } from './stalled-run.ts'

const KINDS: Readonly<Record<string, object>> = {
  hash: {},
  range: { sharding: 'range' },
  directory: { sharding: 'directory' },
  eventual: { consistency: 'eventual', merge: 'last-writer-wins' },
  paxos: { consensus: 'paxos' },
}
const PAIRS = [
  ['hash', 'range'],
  ['directory', 'hash'],
  ['hash', 'eventual'],
  ['hash', 'paxos'],
  ['eventual', 'hash'],
  ['paxos', 'hash'],
] as const
const STOPPED = { ...LONG_TIMEOUT, stopped: true }
const CANCEL = { ...STOPPED, cancel: true }
/** About the number of tasks that one round trip takes. */
const STRIDE = 3

type Map = MapDefinition<number>

interface Case {
  readonly scene: Scene
  readonly troupe: Troupe
  readonly from: Map
  readonly to: Map
  readonly tasks: number
}

/** Runs a case for each point of the stall, with new maps, until it returns false. */
async function atEachPoint(kinds: readonly string[], run: (given: Case) => Promise<boolean>): Promise<void> {
  const scene = await Scene.begin({ shards: 2 })
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  let tasks = 1
  for (; ; tasks += STRIDE) {
    const [from, to] = kinds.map((kind) => defineMap<number>(`m${tasks}`, KINDS[kind] as MapOptions)) as [Map, Map]
    for (const key of ['t/a', 't/b']) await scene.settled(troupe.map(from).set(key, 1))
    if (!(await run({ scene, troupe, from, to, tasks }))) break
  }
  expect(tasks).toBeGreaterThan(10)
}

/** Returns the keys of both maps, or the errors that their reads get, and the catalogue's entries about them. */
function stateOf({ scene, troupe, from, to, tasks }: Case): Promise<unknown> {
  const read = async (map: MapDefinition<unknown>): Promise<unknown> => {
    const found: unknown[] = []
    for await (const { key, value } of troupe.map(map).scan({ timeout: 1000 })) found.push([key, value])
    return found
  }
  const maps = [from, to, defineMap(`troupe/replaced/m${tasks}`)].map((map) => read(map).catch(({ code }) => code))
  const entries = troupe.map(defineMap('troupe/catalogue')).getMany([`converting m${tasks}`, `defined m${tasks}`])
  return scene.settled(Promise.all([...maps, entries.then((all) => all.map((entry) => entry?.value))]))
}

/** Lets programs use a map, resumes the stalled run, and expects it to change nothing. */
async function expectNoChange(given: Case, used: Map, resume: () => Promise<string>): Promise<void> {
  const { scene, troupe, tasks } = given
  await scene.settled(Promise.all([troupe.map(used).delete('t/a'), troupe.map(used).set('t/b', 2)]))
  const before = await stateOf(given)
  const end = await resume()
  await scene.pass(50)
  expect(await stateOf(given), `after ${tasks} tasks, with the end ${end}`).toEqual(before)
  expect(['done', 'FENCED', 'NOT_FOUND']).toContain(end)
}

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'done',
    ({ code }) => code,
  )

test.each(PAIRS)(
  'a stalled conversion from %s to %s changes nothing after another run has finished',
  { tags: 'long' },
  (...kinds) => {
    expect.hasAssertions()
    return atEachPoint(kinds, async (given) => {
      const { scene, troupe, from, to, tasks } = given
      const resume = await stall(scene, tasks, (tool) => tool.troupe.cluster.convert(from, to, STOPPED))
      if (resume === undefined) return false
      await scene.settled(troupe.cluster.convert(from, to, STOPPED))
      await expectNoChange(given, to, resume)
      return true
    })
  },
)

test.each(PAIRS)(
  'a stalled conversion from %s to %s changes nothing after it was cancelled or reversed',
  { tags: 'long' },
  (...kinds) => {
    expect.hasAssertions()
    return atEachPoint(kinds, async (given) => {
      const { scene, troupe, from, to, tasks } = given
      const resume = await stall(scene, tasks, (tool) => tool.troupe.cluster.convert(from, to, STOPPED))
      if (resume === undefined) return false
      const end = await scene.settled(codeOf(troupe.cluster.convert(from, to, CANCEL)))
      if (end === 'CONFLICT') {
        await scene.settled(troupe.cluster.convert(from, to, STOPPED))
        await scene.settled(troupe.cluster.convert(to, from, STOPPED))
      }
      // A run that has stored nothing yet is like one that begins later.
      if (end === 'NOT_FOUND') await resume()
      else await expectNoChange(given, from, resume)
      return true
    })
  },
)

test.each(PAIRS)(
  'a stalled cancellation from %s to %s changes nothing after another run has finished',
  { tags: 'long' },
  (...kinds) =>
    atEachPoint(kinds, async (given) => {
      const { scene, troupe, from, to, tasks } = given
      const stop = new AbortController()
      const onProgress = ({ phase }: { readonly phase: string }): void => {
        if (phase === 'copying') stop.abort()
      }
      await scene.settled(codeOf(troupe.cluster.convert(from, to, { ...STOPPED, signal: stop.signal, onProgress })))
      const resume = await stall(scene, tasks, (tool) => tool.troupe.cluster.convert(from, to, CANCEL))
      if (resume === undefined) return false
      expect(await scene.settled(troupe.cluster.convert(from, to, STOPPED))).toEqual({ keys: 2 })
      await scene.settled(troupe.map(to).set('t/c', 3))
      await expectNoChange(given, to, resume)
      return true
    }),
)

async function crashOne(scene: Scene): Promise<string> {
  const down = required(scene.followers[0], 'a follower')
  scene.cluster.crash(down)
  await scene.pass(3000)
  return down
}

test('a Paxos map is converted without a member, unless that may know an earlier run', { tags: 'long' }, async () => {
  const scene = await Scene.begin()
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  const [strong, paxos] = [defineMap('m'), defineMap('m', KINDS.paxos as MapOptions)]
  await scene.settled(troupe.map(paxos).set('a', 1))
  const down = await crashOne(scene)
  expect(await scene.settled(troupe.cluster.convert(paxos, strong, { stopped: true }))).toEqual({ keys: 1 })
  expect(await scene.settled(troupe.cluster.convert(strong, paxos, { stopped: true }))).toEqual({ keys: 1 })
  const onProgress = ({ phase }: { readonly phase: string }): void => {
    if (phase === 'copying') throw new Error('interrupted')
  }
  const convert = (options = {}): Promise<unknown> =>
    scene.settled(troupe.cluster.convert(paxos, strong, { stopped: true, ...options }))
  await expect(convert({ onProgress })).rejects.toThrow('interrupted')
  await expect(convert()).rejects.toThrow(`start ${down}, or`)
  await expect(convert()).rejects.toThrow(`start ${down}, or`)
})

test('a change of the kind waits for a member that is down, and bars nothing meanwhile', { tags: 'long' }, async () => {
  const scene = await Scene.begin()
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  const [from, to] = [defineMap('m'), defineMap('m', KINDS.eventual as MapOptions)]
  const down = await crashOne(scene)
  await scene.settled(troupe.map(from).set('a', 1))
  const converted = scene.settled(troupe.cluster.convert(from, to, { stopped: true }))
  await expect(converted).rejects.toThrow(`start ${down}, or`)
  await scene.settled(troupe.map(from).set('a', 2))
  await scene.settled(troupe.cluster.convert(from, to, { stopped: true, cancel: true }))
  expect(await scene.settled(troupe.cluster.maps())).toEqual([{ name: 'm', kind: 'strong', keys: 1 }])
})

test.each(PAIRS.filter((kinds) => !kinds.some((kind) => kind === 'paxos')))(
  'a stalled conversion from %s to %s keeps the expiry of each key',
  { tags: 'long' },
  (...kinds) => {
    expect.hasAssertions()
    return atEachPoint(kinds, async ({ scene, troupe, from, to, tasks }) => {
      await scene.settled(troupe.map(from).set('t/a', 1, { ttl: 1500 }))
      const earliest = scene.now + 60_000
      await scene.settled(troupe.map(from).set('t/b', 1, { ttl: 60_000 }))
      const latest = scene.now + 60_000
      const resume = await stall(scene, tasks, (tool) => tool.troupe.cluster.convert(from, to, STOPPED))
      await scene.pass(2000)
      expect((await resume?.()) ?? 'done').toBe('done')
      const asked = scene.now
      const [ended, kept] = await scene.settled(Promise.all(['t/a', 't/b'].map((key) => troupe.map(to).get(key))))
      expect(ended, `after ${tasks} tasks`).toBeUndefined()
      // Remaining times are whole milliseconds.
      expect(asked + Number(kept?.ttl)).toBeLessThanOrEqual(latest + 1)
      expect(scene.now + Number(kept?.ttl)).toBeGreaterThanOrEqual(earliest - 2)
      return resume !== undefined
    })
  },
)
