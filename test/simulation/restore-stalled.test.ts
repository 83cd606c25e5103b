/** Stalls a restoration or its cancellation at one point after the other, and lets it go on after another run. */

import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { defineMap, type MapDefinition, type Troupe, TroupeError } from '../../src/entry/index.ts'
import { backUp, reading } from './backup-scene.ts'
import { Scene } from './scene.ts'
import { LONG_TIMEOUT, stall, type Tool, toolOf } from './stalled-run.ts'

const SIZE = { nodes: 1, shards: 2 }
/** About the number of tasks that one round trip takes. */
const STRIDE = 2
const MAPS = [
  defineMap<number>('plain'),
  defineMap<number>('sorted', { sharding: 'range' }),
  defineMap<number>('flags', { consensus: 'paxos' }),
  defineMap<number>('carts', { consistency: 'eventual', merge: 'last-writer-wins' }),
] as readonly MapDefinition<number>[]
const KEYS = ['a', 'b', 'c']
let backup: readonly Uint8Array[] = []

const restore = ({ driver }: Tool): Promise<unknown> => driver.backups.restore(reading(backup), LONG_TIMEOUT)
const cancel = ({ driver }: Tool): Promise<unknown> => driver.backups.cancel(LONG_TIMEOUT)

beforeAll(async () => {
  const scene = await Scene.begin(SIZE)
  const { troupe } = scene.application()
  await scene.settled(Promise.all(MAPS.flatMap((map) => KEYS.map((key) => troupe.map(map).set(key, 1)))))
  backup = await backUp(scene)
  scene.close()
})

function valuesOf(scene: Scene, troupe: Troupe): Promise<readonly (number | undefined)[]> {
  const read = async (map: MapDefinition<number>, key: string) => (await troupe.map(map).get(key))?.value
  return scene.settled(Promise.all(MAPS.flatMap((map) => KEYS.map((key) => read(map, key)))))
}

/** Stops a restoration for good after its last write, before it opens the shards. */
async function interrupt(scene: Scene): Promise<void> {
  const { troupe } = scene.application()
  const { driver, computer } = toolOf(scene)
  const onProgress = (): void => {
    if (++reports > SIZE.shards) scene.cluster.abandon(computer)
  }
  let reports = 0
  void driver.backups.restore(reading(backup), { ...LONG_TIMEOUT, onProgress })
  await scene.pass(3000)
  await expect(valuesOf(scene, troupe)).rejects.toThrow(TroupeError)
}

async function expectValues(scene: Scene, troupe: Troupe, values: readonly unknown[], event: string): Promise<void> {
  expect(await valuesOf(scene, troupe), `after ${event}`).toEqual(values)
}

test.each([
  { stalled: 'restoration', run: restore, after: 'has finished', other: restore },
  { stalled: 'restoration', run: restore, after: 'has cancelled it', other: cancel },
  { stalled: 'cancellation', run: cancel, after: 'has finished', other: restore },
])('a stalled $stalled changes nothing after another run $after', { tags: 'long' }, async ({ run, other }) => {
  let fenced = 0
  for (let [tasks, isOver] = [1, false]; !isOver; tasks += STRIDE) {
    const scene = await Scene.begin(SIZE)
    const { troupe } = scene.application()
    if (run === cancel) await interrupt(scene)
    const resume = await stall(scene, tasks, run)
    isOver = resume === undefined
    await scene.settled(other(toolOf(scene)))
    if (other === restore) {
      await expectValues(scene, troupe, Array(MAPS.length * KEYS.length).fill(1), 'the restoration')
      await scene.settled(
        Promise.all(MAPS.flatMap((map) => [troupe.map(map).delete('a'), troupe.map(map).set('b', 2)])),
      )
    }
    const before = await valuesOf(scene, troupe)
    const end = await resume?.()
    if (end === 'FENCED') fenced++
    // A restoration that has read nothing yet is like one that begins after the cancellation.
    const beginsLater = other === cancel && end === 'done' && fenced === 0
    if (!beginsLater) await expectValues(scene, troupe, before, `${tasks} tasks, with ${end}`)
    scene.close()
  }
  expect(fenced).toBeGreaterThan(3)
})

test('a backup with registers is restored while a member is down', { tags: 'long' }, async () => {
  const flags = defineMap<number>('flags', { consensus: 'paxos' })
  const source = await Scene.begin(SIZE)
  await source.settled(source.application().troupe.map(flags).set('a', 1))
  const saved = await backUp(source)
  source.close()
  const scene = await Scene.begin({ shards: SIZE.shards })
  onTestFinished(() => scene.close())
  const map = scene.application().troupe.map(flags)
  // The members choose their first acceptors when a register is first used.
  await scene.settled(map.get('a'))
  for (const node of scene.followers.slice(0, 1)) scene.cluster.crash(node)
  await scene.pass(3000)
  await scene.settled(toolOf(scene).driver.backups.restore(reading(saved)))
  expect((await scene.settled(map.get('a')))?.value).toBe(1)
})
