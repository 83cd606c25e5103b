/** A cron schedule catches up on the times that have passed beyond its plan. */

import { expect, onTestFinished, test } from 'vitest'
import { defineQueue } from '../../src/api/message/queue.ts'
import { Scene } from './scene.ts'

const ticks = defineQueue<number>('ticks')
const MINUTE = 60_000

async function begin(cron: string, missed: 'skip' | 'latest' | 'all') {
  const scene = await Scene.begin({ nodes: 1 })
  onTestFinished(() => scene.close())
  const { troupe, computer } = scene.application()
  // Begin in the middle of a minute, far from each due time.
  await scene.pass(90_500 - (computer.wallTime() % MINUTE))
  await scene.settled(troupe.schedule(ticks, 's', { cron }, { value: 1, missed }))
  await scene.pass(200)
  const latest = (step: number): number => Math.floor(computer.wallTime() / step) * step
  /** Reads the due times of all messages, and the status of the schedule. */
  const read = async () => {
    const { troupe: reader } = scene.application()
    const fired: number[] = []
    for await (const { headers } of reader.queue(ticks).peek({ state: 'waiting', limit: 1000 }))
      fired.push(Number(headers['troupe-firing']?.split('@')[1]) / 1000)
    const [status] = await reader.schedules.list()
    return { fired, missedCount: status?.missedCount, missedTimes: status?.missedTimes }
  }
  const stop = async (duration: number): Promise<void> => {
    await scene.settled(troupe.close())
    await scene.restart(scene.leader, duration)
    await scene.pass(5000)
  }
  return { scene, troupe, latest, stop, read: () => scene.settled(read()) }
}

function minutesUpTo(last: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, at) => last - (count - 1 - at) * MINUTE)
}

test.each([
  ['skip', 1],
  ['latest', 1],
  ['all', 64],
] as const)(
  'after a long outage, a cron with `missed: %s` fires its latest times, and counts the others',
  async (missed, count) => {
    const { stop, latest, read } = await begin('* * * * *', missed)
    await stop(300 * MINUTE)
    expect(await read()).toEqual({
      fired: minutesUpTo(latest(MINUTE), count),
      missedCount: 300 - count,
      missedTimes: minutesUpTo(latest(MINUTE) - count * MINUTE, 16),
    })
  },
)

test('after an outage of a year, a cron fires its latest times within seconds', async () => {
  const { stop, latest, read } = await begin('* * * * *', 'all')
  await stop(365 * 1440 * MINUTE)
  expect((await read()).fired).toEqual(minutesUpTo(latest(MINUTE), 64))
})

test('a cron that is resumed fires the times of its pause that lie beyond its plan', async () => {
  const { scene, troupe, latest, read } = await begin('* * * * *', 'all')
  await scene.settled(troupe.schedules.pause(ticks, 's'))
  await scene.pass(60 * MINUTE)
  await scene.settled(troupe.schedules.resume(ticks, 's'))
  await scene.pass(1000)
  expect(await read()).toMatchObject({ fired: minutesUpTo(latest(MINUTE), 60), missedCount: 0 })
})
