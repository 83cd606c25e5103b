import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { openWorld } from '../world.ts'

test('a progress above 64 KiB and a flow name above 2,048 bytes are refused as TOO_LARGE', async () => {
  const queue = openWorld().troupe.queue(defineQueue<string>('builds'))
  await queue.send('a')
  const { value: message } = await queue.receive()[Symbol.asyncIterator]().next()
  await message?.progress('x'.repeat(60_000))
  await expect(message?.progress('x'.repeat(65_536))).rejects.toMatchObject({
    code: 'TOO_LARGE',
    message: expect.stringContaining('65536'),
  })
  const flow = queue.sendFlow('b', ({ send }) => send(defineQueue('pages'), 1), { name: 'ü'.repeat(1025) })
  await expect(flow).rejects.toMatchObject({ code: 'TOO_LARGE', message: expect.stringContaining('2048') })
})
