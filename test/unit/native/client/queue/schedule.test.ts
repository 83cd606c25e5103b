import { expect, test } from 'vitest'
import { defineQueue, type QueueOptions } from '../../../../../src/api/message/queue.ts'
import type { ScheduleRule } from '../../../../../src/contract/contract.ts'
import { OPERATION } from '../../../../../src/native/format/wire/request.ts'
import { text, World } from '../world.ts'

const hourly: ScheduleRule = {
  rule: { every: 3_600_000 },
  until: undefined,
  missed: 'skip',
  payload: text('1'),
  headers: {},
}

function queueOf(options: QueueOptions) {
  const { name, rules } = defineQueue('q', options)
  return { name, rules }
}

test('when a queue moves to another shard, its schedule moves with it, and a paused one stays paused', async () => {
  const world = new World()
  const { schedules } = world.driver()
  const { time } = world
  for (const [at, options] of [{}, { concurrency: 1 }, {}].entries()) {
    for (const id of ['a', 'b', 'c', 'd']) await time.until(schedules.schedule(queueOf(options), id, hourly, {}))
    if (at === 0) await time.until(schedules.pauseSchedule({ queue: 'q', id: 'c' }, true, {}))
    const listed = await time.until(schedules.schedules({}))
    const found = listed.map(({ id, isPaused }) => `${id} ${isPaused}`).sort()
    expect(found).toEqual(['a false', 'b false', 'c true', 'd false'])
  }
})

test('if a schedule is set in its new shard but could not be removed from the old one, the error has the outcome `unknown`', async () => {
  const world = new World()
  const { schedules } = world.driver()
  const set = (id: string, options: QueueOptions): Promise<void> =>
    world.time.until(schedules.schedule(queueOf(options), id, hourly, {}))
  let old = -1
  world.conduct = (_, { operation, shard }) => {
    if (operation === OPERATION.command) old = shard
    return 'answer'
  }
  await set('a', {})
  const refused = old
  // Now all shards know the new rules.
  await set('b', { concurrency: 1 })
  world.conduct = (_, { operation, shard }) =>
    operation === OPERATION.command && shard === refused ? 'refuse' : 'answer'
  await expect(set('a', { concurrency: 1 })).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'unknown' })
})

test('if a flow is sent twice with the same name, it exists once', async () => {
  const world = new World()
  const { flows } = world.driver()
  const message = { key: '', headers: {}, payload: text('1'), delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0 }
  const part = { queue: { ...queueOf({}), name: 'part' }, message: { ...message, deduplication: undefined } }
  const flow = { name: 'f', queue: queueOf({}), message: part.message, children: [part, part] }
  const first = await world.time.until(flows.sendFlow(flow, {}))
  const again = await world.time.until(flows.sendFlow(flow, {}))
  expect([first.isDuplicate, again.isDuplicate, again.id]).toEqual([false, true, first.id])
})
