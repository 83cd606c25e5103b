import { expect, test } from 'vitest'
import { pausesOf } from '../../../../../src/api/runtime/migration/queue-copy.ts'
import { defineQueue } from '../../../../../src/entry/index.ts'
import { openWorld } from '../../message/world.ts'

test('a migration refuses a queue whose paused keys it cannot all see', async () => {
  const { troupe, driver } = openWorld()
  const queue = troupe.queue(defineQueue<number>('mails'))
  const pauses = () => pausesOf({ source: { driver }, call: {} } as never)
  await queue.send(1)
  for (let key = 1; key < 1000; key++) await queue.pause({ key: String(key) })
  expect((await pauses()).get('mails')?.pausedKeys).toHaveLength(999)
  await queue.pause({ key: 'last' })
  await expect(pauses()).rejects.toMatchObject({ code: 'TOO_LARGE' })
})
