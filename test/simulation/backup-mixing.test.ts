import { describe, expect, test } from 'vitest'
import { defineMap, type MapDefinition } from '../../src/entry/index.ts'
import { backUp, operator, reading, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const REFUSED = { code: 'CONFLICT', message: expect.stringContaining('of another backup') }

describe.each([
  ['registers', defineMap<string>('days', { consensus: 'paxos' })],
  ['eventual keys', defineMap<string>('days', { consistency: 'eventual', merge: 'last-writer-wins' })],
] as const)('backups with %s', (_, definition) => {
  const daysOf = (scene: Scene) => scene.application().troupe.map(definition as unknown as MapDefinition<string>)

  /** Makes two backups, and a new cluster with a key of its own. */
  async function prepare() {
    const old = await Scene.begin({ shards: SHARDS })
    const saved = async (day: string) => {
      await old.settled(daysOf(old).set('day', day))
      await old.pass(1000)
      return reading(await backUp(old))
    }
    const [monday, tuesday] = [await saved('monday'), await saved('tuesday')]
    old.close()
    const scene = await Scene.begin({ shards: SHARDS, seed: 77 })
    await scene.settled(daysOf(scene).set('own', 'kept'))
    const values = async (): Promise<unknown> => {
      await scene.pass(1000)
      const found = await scene.settled(Promise.all(['day', 'own'].map((key) => daysOf(scene).get(key))))
      return found.map((one) => one?.value)
    }
    return { scene, backups: operator(scene).driver.backups, monday, tuesday, values }
  }

  /** Interrupts a restoration after so many blocks. The block with the keys follows one block for each shard. */
  function stopAfter(blocks: number): { readonly onProgress: () => void } {
    let left = blocks
    return {
      onProgress() {
        if (--left === 0) throw new Error('interrupted')
      },
    }
  }

  test('a cluster that has loaded keys of one backup refuses another one, even after a cancellation', async () => {
    const { scene, backups, monday, tuesday, values } = await prepare()
    await expect(scene.settled(backups.restore(monday, stopAfter(SHARDS + 1)))).rejects.toThrow('interrupted')
    await expect(scene.settled(backups.restore(tuesday))).rejects.toMatchObject(REFUSED)
    expect(await scene.settled(backups.cancel())).toEqual({ isCancelled: true, hasKeysLeft: true })
    await expect(scene.settled(backups.restore(tuesday))).rejects.toMatchObject(REFUSED)
    await scene.settled(backups.restore(monday))
    await expect(scene.settled(backups.restore(tuesday))).rejects.toMatchObject(REFUSED)
    expect(await values()).toEqual(['monday', 'kept'])
    scene.close()
  })

  test('a cluster accepts another backup if the interrupted restoration has loaded no such keys', async () => {
    const { scene, backups, monday, tuesday, values } = await prepare()
    await expect(scene.settled(backups.restore(monday, stopAfter(SHARDS)))).rejects.toThrow('interrupted')
    expect(await scene.settled(backups.cancel())).toEqual({ isCancelled: true, hasKeysLeft: false })
    await scene.settled(backups.restore(tuesday))
    expect(await values()).toEqual(['tuesday', 'kept'])
    scene.close()
  })
})
