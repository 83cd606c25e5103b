/** Conformance cases of schedules: firings that overlap, and calendars. */

import type { Delivery, ScheduleRule } from '../../contract/contract.ts'
import { bytes, type Case, check, checkEqual, checkRejects } from './case.ts'
import { eventually, only, type QueueScene, queueCases } from './message-case.ts'

const EVERY_MS = 400
const NO_ERROR = bytes('')
const RULE: ScheduleRule = {
  rule: { every: EVERY_MS },
  until: undefined,
  missed: 'skip',
  payload: bytes('tick'),
  headers: {},
}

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
