/** Conformance cases of schedules: their times, firings that overlap, and calendars. */

import type { Delivery, ScheduleRule } from '../../contract/contract.ts'
import { bytes, type Case, check, checkEqual, checkRejects, relaxed } from './case.ts'
import { eventually, only, type QueueScene, queueCases, texts } from './scene.ts'

const EVERY_MS = 400
const NO_ERROR = bytes('')
const RULE: ScheduleRule = {
  rule: { every: EVERY_MS },
  until: undefined,
  missed: 'skip',
  payload: bytes('tick'),
  headers: {},
}

export const SCHEDULE_CASES: readonly Case[] = queueCases({
  async "a message of a schedule has the schedule's id as its key, and names its firing in a header"(scene) {
    await scene.driver.schedules.schedule(scene.queue, 'once', { ...RULE, rule: { every: 300 } }, {})
    const fired = only(await scene.take(scene.consume(), 1))
    await scene.driver.schedules.unschedule(scene.name, 'once', {})
    checkEqual([fired.key, texts([fired])], ['once', ['tick']], 'key and payload')
    check(/^once@\d+$/.test(fired.headers['troupe-firing'] ?? ''), 'the header `troupe-firing` must name the firing')
  },
  async 'setting the same schedule again changes nothing, and the schedule is listed once'(scene) {
    const rule = { ...RULE, rule: { every: 3_600_000 } }
    await scene.driver.schedules.schedule(scene.queue, 's', rule, {})
    const before = (await scene.driver.schedules.schedules({})).filter(({ queue }) => queue === scene.name)
    await scene.driver.schedules.schedule(scene.queue, 's', rule, {})
    const after = (await scene.driver.schedules.schedules({})).filter(({ queue }) => queue === scene.name)
    checkEqual(after, before, 'schedules')
    checkEqual(after.length, 1, 'how many')
    checkEqual(await scene.driver.schedules.unschedule(scene.name, 's', {}), true, 'there was one')
    checkEqual(await scene.driver.schedules.unschedule(scene.name, 's', {}), false, 'there is none')
  },
  async 'a paused schedule does not fire, even if it is set again, and `missed` decides about the skipped times'(
    scene,
  ) {
    const every = relaxed(scene, 3000)
    const [skip, all] = [
      { ...RULE, rule: { every } },
      { ...RULE, rule: { every }, missed: 'all', payload: bytes('tock') },
    ] as const
    const set = async (): Promise<void> => {
      await scene.driver.schedules.schedule(scene.queue, 'skip', skip, {})
      await scene.driver.schedules.schedule(scene.queue, 'all', all, {})
    }
    const pause = async (isPaused: boolean): Promise<void> => {
      for (const id of ['skip', 'all']) {
        checkEqual(
          await scene.driver.schedules.pauseSchedule({ queue: scene.name, id }, isPaused, {}),
          true,
          'there is one',
        )
      }
    }
    const state = async (): Promise<unknown> =>
      (await scene.driver.schedules.schedules({}))
        .filter(({ queue }) => queue === scene.name)
        .map(({ isPaused, nextAt }) => [isPaused, nextAt !== undefined])
    await set()
    await pause(true)
    await set()
    checkEqual(
      await state(),
      [
        [true, false],
        [true, false],
      ],
      'while paused',
    )
    await scene.checkDrained([], 'messages while paused', every + 1300)
    await pause(false)
    checkEqual(
      await state(),
      [
        [false, true],
        [false, true],
      ],
      'resumed',
    )
    await scene.checkDrained(['tock'], 'what was missed', 600)
    await pause(true)
    checkEqual(
      await scene.driver.schedules.pauseSchedule({ queue: scene.name, id: 'none' }, true, {}),
      false,
      'there is none',
    )
  },
  async 'a schedule with an invalid cron expression is refused with INVALID_ARGUMENT'(scene) {
    const rule = { ...RULE, rule: { cron: 'every now and then', timeZone: 'UTC' } }
    await checkRejects(scene.driver.schedules.schedule(scene.queue, 's', rule, {}), 'INVALID_ARGUMENT')
  },
  async '`unschedule` ends a schedule: it fires no more'(scene) {
    await scene.driver.schedules.schedule(scene.queue, 's', { ...RULE, rule: { every: 200 } }, {})
    await eventually(scene, 'the schedule has fired', async () => (await scene.drain(100, 1)).length > 0)
    await scene.driver.schedules.unschedule(scene.name, 's', {})
    await scene.drain(relaxed(scene, 100))
    await scene.checkDrained([], 'messages', 600)
  },
})

/** Sets a schedule that is due again before its first message is done, and takes this message. */
async function begin(
  scene: QueueScene,
  overlap: NonNullable<ScheduleRule['overlap']>,
): Promise<{ readonly consumer: AsyncIterator<Delivery>; readonly first: Delivery }> {
  await scene.driver.schedules.schedule(scene.queue, 's', { ...RULE, overlap }, {})
  const consumer = scene.consume(2)
  return { consumer, first: only(await scene.take(consumer, 1)) }
}

async function end(scene: QueueScene, consumer: AsyncIterator<Delivery>): Promise<void> {
  await scene.driver.schedules.unschedule(scene.name, 's', {})
  await consumer.return?.()
}

async function skippedCount(scene: QueueScene): Promise<number> {
  const all = await scene.driver.schedules.schedules({})
  return all.find(({ queue }) => queue === scene.name)?.skippedCount ?? 0
}

export const OVERLAP_CASES: readonly Case[] = queueCases({
  async '`overlap: skip` sends no message while the last one is not done, and counts the skipped times'(scene) {
    const { consumer, first } = await begin(scene, 'skip')
    await eventually(scene, 'two times are skipped', async () => (await skippedCount(scene)) >= 2)
    await first.retry(EVERY_MS * 4, NO_ERROR, {})
    const again = only(await scene.take(consumer, 1))
    checkEqual([again.id, again.attempt], [first.id, 2], 'the next message is the retry')
    await again.acknowledge({})
    const next = only(await scene.take(consumer, 1))
    check(next.id !== first.id, 'the schedule must fire again once its message is done')
    await end(scene, consumer)
  },
  async '`overlap: replace` revokes the last message if it is not done, and sends the next one'(scene) {
    const { consumer, first } = await begin(scene, 'replace')
    const next = only(await scene.take(consumer, 1))
    check(first.lost.aborted, 'the `lost` signal of the replaced message must have aborted')
    check(next.id !== first.id, 'the next firing must have a message of its own')
    checkEqual(await scene.driver.messages.inspect(scene.name, first.id, {}), undefined, 'the replaced message')
    await end(scene, consumer)
  },
  async 'a failed message of a schedule does not hold up the next one while it waits for its retry'(scene) {
    const { consumer, first } = await begin(scene, 'queue')
    await first.retry(60_000, NO_ERROR, {})
    const next = only(await scene.take(consumer, 1))
    check(next.id !== first.id, 'the next firing must not wait for the retry')
    await end(scene, consumer)
  },
  async 'with `overlap: ordered`, a failed message of a schedule holds up the next ones until it is done'(scene) {
    const { consumer, first } = await begin(scene, 'ordered')
    await first.retry(EVERY_MS * 3, NO_ERROR, {})
    checkEqual(only(await scene.take(consumer, 1)).id, first.id, 'the next message')
    await end(scene, consumer)
  },
  async 'a schedule with a calendar fires next at the first time of the calendar'(scene) {
    const cron = 'every 2 weeks on friday at 09:00 from 2100-01-01'
    await scene.driver.schedules.schedule(scene.queue, 's', { ...RULE, rule: { cron, timeZone: 'Europe/Berlin' } }, {})
    const nextAt = async (): Promise<number | undefined> =>
      (await scene.driver.schedules.schedules({})).find(({ queue }) => queue === scene.name)?.nextAt
    await eventually(scene, 'the schedule has its next time', async () => (await nextAt()) !== undefined)
    checkEqual(await nextAt(), 4_102_473_600_000, 'the first of January 2100, a Friday, at 8:00 UTC')
    await scene.driver.schedules.unschedule(scene.name, 's', {})
  },
  async 'a schedule that never fires is refused before its queue is created'(scene) {
    const cron = 'every 12 months on 30 at 09:00 from 2027-02-01'
    const rule = { ...RULE, rule: { cron, timeZone: 'UTC' } }
    await checkRejects(scene.driver.schedules.schedule(scene.queue, 's', rule, {}), 'INVALID_ARGUMENT')
    const queues = await scene.driver.queueAdmin.queues({})
    check(!queues.some(({ name }) => name === scene.name), 'the queue must not exist')
  },
})
