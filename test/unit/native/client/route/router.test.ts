import { expect, test } from 'vitest'
import type { TroupeError } from '../../../../../src/base/error.ts'
import { LOWEST_LEVEL } from '../../../../../src/native/format/command/level.ts'
import { text, World } from '../world.ts'

test('when another Raft group takes over a shard, clients follow its leader, even if the term of this group is lower', async () => {
  const world = new World({ nodes: 2, shards: 1, direct: true })
  const { maps } = world.driver()
  world.elect('n1')
  await world.time.until(maps.set('m', 'a', text('1'), {}))
  const asked: unknown[] = []
  world.conduct = ({ node, epoch }) => {
    asked.push([node, epoch])
    return 'answer'
  }
  world.epoch = 2
  world.owner = () => ({ group: 7, term: 1 })
  world.leaders = ['n2']
  for (const engine of world.engines) engine.publish()
  await world.time.settle()
  await world.time.until(maps.set('m', 'a', text('2'), {}))
  expect(asked).toEqual([['n2', 2]])
})

test('a client connects to a new cluster at the same addresses only when the old one is gone, and repeats no write that the old one may have executed', async () => {
  const world = new World({ nodes: 2, shards: 1, direct: true })
  const { maps } = world.driver()
  world.elect('n1')
  world.epoch = 5
  await world.time.until(maps.set('m', 'a', text('1'), {}))
  world.conduct = () => 'execute-silently'
  const write = maps.set('m', 'b', text('2'), {}).catch((error: unknown) => error)
  await world.time.settle()
  const { executed } = world
  world.conduct = () => 'answer'
  // Another cluster, whose shard map is at its beginning, takes the place of the old one.
  for (const engine of world.engines) engine.crash()
  world.identity = 2
  world.epoch = 1
  world.term = 1
  for (const engine of world.engines) engine.isUp = true
  expect(await world.time.until(write)).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(world.executed).toBe(executed)
  await world.time.until(maps.set('m', 'c', text('3'), {}))
  expect(world.executed).toBe(executed + 1)
})

test('a caller can ask for the outcome of a write that timed out while its key moved to another shard', async () => {
  const world = new World({ shards: 1 })
  const driver = world.driver()
  await world.time.until(driver.maps.get('m', 'a', {}))
  let copies = 0
  world.conduct = () => (copies++ === 0 ? 'leader-lost' : 'moved')
  const error = await world.time.until(
    driver.maps.set('m', 'a', text('1'), { timeout: 500 }).catch((reason: unknown) => reason),
  )
  expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', details: { shard: 0 } })
  world.conduct = () => 'answer'
  const { operationId } = (error as TroupeError).details
  expect(await world.time.until(driver.outcome(String(operationId), {}))).toBe('not-committed')
})

test('calls wait while the cluster is below the lowest level, and then fail with the remedy or go on', async () => {
  const world = new World({ shards: 1 })
  const current = world.topology.bind(world)
  world.topology = (self) => ({ ...current(self), level: LOWEST_LEVEL - 1 })
  const { maps } = world.driver()
  await expect(world.time.until(maps.set('m', 'a', text('1'), { timeout: 500 }))).rejects.toMatchObject({
    code: 'VERSION_SKEW',
    message: expect.stringMatching(/has level 5.* run `troupe activate`.* stop them all/),
  })
  const waiting = maps.get('m', 'a', {})
  await world.time.settle()
  world.topology = current
  for (const engine of world.engines) engine.publish()
  expect((await world.time.until(waiting)).value).toBeUndefined()
})
