import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineQueue, type Troupe } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { Scene } from './scene.ts'

const jobs = defineQueue<string>('jobs')
const HOUR = 3_600_000
/** The virtual time in which leaders are killed. */
const CRON_MS = sizeOf('cron', 4.5) * 60_000

/** Sends a message with a delay and runs `meanwhile`. Returns how late the message was delivered. */
async function lateness(scene: Scene, delay: number, meanwhile: (troupe: Troupe) => Promise<void>): Promise<number> {
  const { troupe } = scene.application()
  let sentAt = 0
  let deliveredAt = Number.POSITIVE_INFINITY
  void troupe
    .queue(jobs)
    .send('later', { delay, key: 'k' })
    .then(() => {
      sentAt = scene.now
    })
  troupe.queue(jobs).work(() => {
    expect(deliveredAt, 'it comes once').toBe(Number.POSITIVE_INFINITY)
    deliveredAt = scene.now
  })
  await scene.pass(500)
  await meanwhile(troupe)
  await scene.until(sentAt + 2 * delay, () => false)
  scene.close()
  return deliveredAt - sentAt - delay
}

// The group is idle during the delay, so replicas do not learn the time from other log entries.
describe('a message that is due in 30 s comes within 250 ms of its time', () => {
  test('a message with a delay of 30 s arrives on time although the leader of its shard is killed, restarts and leads again', async () => {
    const scene = await Scene.begin()
    const first = scene.leader
    const late = await lateness(scene, 30_000, async () => {
      await scene.pass(8000)
      await scene.restart(first, 1000)
      await scene.pass(8000)
      expect(scene.leader, 'offices return to who should have them').toBe(first)
    })
    expect(Math.abs(late)).toBeLessThan(250)
  })

  test.each([0, HOUR, -HOUR])(
    'a message with a delay of 30 s arrives on time although the next leader has restarted with a wall clock that is %d ms off',
    async (away) => {
      const scene = await Scene.begin()
      const late = await lateness(scene, 30_000, async () => {
        await scene.pass(8000)
        for (const node of scene.followers) {
          await scene.restart(node, 300)
          scene.cluster.stepClock(node, away)
        }
        await scene.pass(3000)
        scene.cluster.crash(scene.leader)
      })
      expect(Math.abs(late)).toBeLessThan(250)
    },
  )

  test('a message with a delay of 30 s arrives on time although the next leader has restarted and missed log entries meanwhile', async () => {
    const scene = await Scene.begin()
    const late = await lateness(scene, 30_000, async (troupe) => {
      const { followers } = scene
      // The log grows while this node is down, and not after that.
      scene.cluster.crash(followers[0] as NodeId)
      await scene.pass(1000)
      void troupe.queue(jobs).send('another', { delay: 3_600_000, key: 'k' })
      await scene.pass(9000)
      scene.cluster.restart(followers[0] as NodeId)
      await scene.pass(1500)
      scene.cluster.crash(scene.leader)
    })
    expect(Math.abs(late)).toBeLessThan(250)
  })

  test('a message with a delay of 30 s arrives on time although the only node is restarted after an idle time', async () => {
    const scene = await Scene.begin({ nodes: 1 })
    const late = await lateness(scene, 30_000, async () => {
      await scene.pass(15_000)
      await scene.restart(scene.leader, 300)
    })
    expect(Math.abs(late)).toBeLessThan(250)
  })
})

test('a cron schedule fires once for each second, or lists it as missed, while leaders are killed', async () => {
  const scene = await Scene.begin({ nodes: 5 })
  const { cluster } = scene
  const { troupe } = scene.application()
  /** The messages of each firing. */
  const fired = new Map<string, Set<string>>()
  const missed = new Set<number>()
  void troupe.schedule(jobs, 'tick', { cron: '* * * * * *' }, { value: 'tick', missed: 'skip' })
  troupe.queue(jobs).work(({ id, headers }) => {
    const firing = headers['troupe-firing'] ?? ''
    fired.set(firing, (fired.get(firing) ?? new Set()).add(id))
  })
  const look = async () => {
    const looked = troupe.schedules.list().then(([schedule]) => {
      for (const time of schedule?.missedTimes ?? []) missed.add(time)
      return schedule?.missedCount
    })
    await scene.pass(1000)
    return looked
  }
  for (const end = scene.now + CRON_MS; scene.now < end;) {
    await scene.pass(12_000)
    const { leader } = scene
    cluster.crash(leader)
    await scene.pass(5000)
    cluster.restart(leader)
    await look()
  }
  // Without a leader for some seconds, several firings are missed.
  for (const node of cluster.nodes) cluster.crash(node)
  await scene.pass(8000)
  for (const node of cluster.nodes) cluster.restart(node)
  await scene.pass(20_000)
  const missedCount = await look()
  cluster.close()
  const times = [...fired.keys()].map((firing) => Number(firing.split('@')[1]) / 1000).sort((a, b) => a - b)
  expect(Math.max(...[...fired.values()].map((ids) => ids.size))).toBe(1)
  const [first = 0] = times
  const last = times.at(-1) ?? 0
  expect(last - first).toBeGreaterThan(CRON_MS - 10_000)
  const all = [...times, ...missed].filter((time) => time >= first && time <= last).sort((a, b) => a - b)
  expect(all).toEqual(Array.from({ length: (last - first) / 1000 + 1 }, (_, at) => first + at * 1000))
  expect(missed.size).toBe(missedCount)
  expect(missed.size).toBeGreaterThan(5)
})
