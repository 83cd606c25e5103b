import { expect, test } from 'vitest'
import type { Millis } from '../../src/base/time.ts'
import { defineMap, isTroupeError } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const values = defineMap<number>('values')

test('a replica whose messages are a second late refuses reads with `maxStaleness: 200`, and answers again once they are in time', async () => {
  // The nodes of lower seeds do not measure the delay.
  const scene = await Scene.begin({ seed: 402 })
  const { leader, followers } = scene
  const [late = leader] = followers
  const writer = scene.application([leader]).troupe.map(values)
  const reader = scene.application([late]).troupe.map(values)
  /** When each value was acknowledged. A value is its index here. */
  const writtenAt: Millis[] = []
  /** Writes for a while. Returns for each read how long its value had been replaced, or the code of its error. */
  const agesOf = async (read: 'local' | { readonly maxStaleness: Millis }): Promise<(Millis | string)[]> => {
    const reads: Promise<Millis | string>[] = []
    for (let round = 0; round < 50; round++) {
      await scene.settled(writer.set('key', writtenAt.length))
      writtenAt.push(scene.now)
      await scene.pass(50)
      const begun = scene.now
      reads.push(
        reader.get('key', { read, timeout: 3000 }).then(
          (found) => Math.max(0, begun - (writtenAt[(found?.value ?? -1) + 1] ?? begun)),
          (error: unknown) => (isTroupeError(error) ? error.code : String(error)),
        ),
      )
    }
    return scene.settled(Promise.all(reads))
  }
  const bounded = { maxStaleness: 200 }
  const isTooOld = (age: Millis | string): boolean => typeof age === 'number' && age > 200
  expect((await agesOf(bounded)).filter((age) => typeof age === 'string' || isTooOld(age))).toEqual([])

  for (const other of scene.cluster.nodes) scene.cluster.network.delay(other, late, 1000)
  const ages = await agesOf(bounded)
  // The first delayed frame arrives after a second. From then on the replica hears its leader all the time.
  expect(ages.slice(5)).toEqual(Array(45).fill('NO_QUORUM'))
  expect(ages.filter(isTooOld)).toEqual([])

  for (const other of scene.cluster.nodes) scene.cluster.network.delay(other, late, 0)
  await scene.pass(2000)
  expect((await agesOf(bounded)).filter((age) => typeof age === 'string' || isTooOld(age))).toEqual([])
  scene.close()
})

test('the age of a local read includes the time until a follower hears of a commit', async () => {
  const scene = await Scene.begin({ seed: 402 })
  const { troupe } = scene.application([scene.leader])
  const writer = troupe.map(values)
  const other = troupe.map(defineMap<number>('other', { consistency: 'eventual', merge: 'last-writer-wins' }))
  const readers = scene.followers.map((node) => scene.application([node]).troupe.map(values))
  await scene.settled(Promise.all(readers.map((reader) => reader.get('key', { read: 'local' }))))
  /** For each read of a replaced value, by how much its age exceeds the time since the replacement. */
  const margins: Millis[] = []
  for (let value = 0; value < 30; value++) {
    await scene.settled(writer.set('key', value))
    const writtenAt = scene.now
    await scene.pass(15)
    // The followers hear from the leader's node, but not of the commit.
    await scene.settled(other.set('key', value))
    await scene.pass(15)
    const replacedMs = scene.now - writtenAt
    const reads = readers.map((reader) => reader.get('key', { read: 'local', receipt: true }))
    for (const found of await scene.settled(Promise.all(reads)))
      if (found.value !== value) margins.push(found.receipt.ageMs - replacedMs)
    await scene.pass(77)
  }
  expect(margins.length).toBeGreaterThan(0)
  expect(Math.min(...margins)).toBeGreaterThanOrEqual(0)
  scene.close()
})
