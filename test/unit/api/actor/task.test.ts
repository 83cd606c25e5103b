import { expect, test } from 'vitest'
import { defineTask } from '../../../../src/api/actor/task/task.ts'
import { openWorld } from '../message/world.ts'

test('a task finishes, and its result can still be read, when all callers so far have stopped waiting', async () => {
  const { troupe, pass, time } = openWorld()
  const slow = defineTask('slow', async () => {
    await new Promise<void>((done) => time.at(time.now() + 50, done))
    return 42
  })
  const task = await troupe.spawn(slow)
  const early = Promise.allSettled([task.with({ timeout: 10 }).call.result()])
  await pass(100)
  expect(await early).toMatchObject([{ reason: { code: 'TIMEOUT' } }])
  expect(await task.call.result()).toBe(42)
})

test('the caller that starts a task gets its error, even if the task fails at once', async () => {
  const { troupe, pass } = openWorld()
  const failing = defineTask('failing', () => {
    throw new RangeError('too much')
  })
  const task = await troupe.spawn(failing)
  const result = Promise.allSettled([task.call.result()])
  await pass(5)
  expect(await result).toEqual([{ status: 'rejected', reason: new RangeError('too much') }])
  await expect(task.call.result()).rejects.toMatchObject({ code: 'ACTOR_ENDED', cause: { message: 'too much' } })
})
