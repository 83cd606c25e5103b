import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { openWorld, replacing } from './world.ts'

const IDS = Array.from({ length: 100 }, (_, at) => `id-${at}`)
const counter = defineEntity('counter', {
  state: () => ({ n: 0 }),
  handlers: { add: (self) => ++self.state.n },
})

test('entity handlers that end in the same turn of the event loop are committed in one transaction for each shard', async () => {
  let commits = 0
  const world = openWorld(({ transactions }) => {
    if (transactions === undefined) throw new Error('the memory driver has transactions')
    const commit: typeof transactions.commit = (...given) => {
      commits++
      return transactions.commit(...given)
    }
    return { transactions: replacing(transactions, { commit }) }
  })
  const troupe = world.open(counter)
  const shards = await world.until(
    troupe
      .entity(counter, 'a')
      .add()
      .then(() => world.driver.transactions?.shards(counter.map, {})),
  )
  const addToAll = () => world.until(Promise.all(IDS.map((id) => troupe.entity(counter, id).add())))
  expect(new Set(await addToAll())).toEqual(new Set([1]))
  commits = 0
  expect(new Set(await addToAll())).toEqual(new Set([2]))
  expect(commits).toBe(new Set(IDS.map((id) => shards?.shardOf(id))).size)
})

test('if the changes of several entities are committed together and one is refused, only the call of that entity fails', async () => {
  const world = openWorld()
  const troupe = world.open(counter)
  const addToAll = () => Promise.allSettled(IDS.map((id) => troupe.entity(counter, id).add()))
  await world.until(addToAll())
  const { maps } = world.driver
  const stored = await maps.get(counter.map, 'id-7', {})
  await maps.set(counter.map, 'id-7', stored?.value ?? new Uint8Array(0), {})
  const ends = await world.until(addToAll())
  const refused = ends.flatMap(({ status }, at) => (status === 'rejected' ? [IDS[at]] : []))
  expect(refused).toEqual(['id-7'])
  expect(ends[7]).toMatchObject({ reason: { code: 'CONFLICT' } })
})
