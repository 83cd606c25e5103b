import { expect, test } from 'vitest'
import type { MessageParts } from '../../../../../src/api/message/parts.ts'
import { defineQueue, type QueueMessage } from '../../../../../src/api/message/queue.ts'
import { HandlerRun } from '../../../../../src/api/message/worker/handler-run.ts'
import { PARENT_HEADER } from '../../../../../src/base/binary/headers.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { ValueCodec } from '../../../../../src/base/value/codec.ts'
import type { Delivered, Effect } from '../../../../../src/contract/contract.ts'
import { openWorld } from '../world.ts'

test('if the result of a handler cannot be stored, the message is handled once, and an error is stored in place of the result', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(defineQueue<string>('q', { maxAttempts: 3, retry: () => 10 }))
  let runs = 0
  const worker = queue.work((_, { result }) => {
    runs++
    result({ parse: () => 1 })
  })
  const { id } = await queue.send('a')
  await pass(1000)
  expect([runs, (await queue.stats()).dead]).toEqual([1, 0])
  expect(await queue.result(id)).toMatchObject({ message: expect.stringContaining('value.parse') })
  await worker.close()
})

test('a result that is too large for the flow that waits for it stays with its message, and the flow gets an error instead', async () => {
  const { time, driver } = openWorld()
  const codec = new ValueCodec()
  const commits: (readonly Effect[])[] = []
  const delivered = {
    id: '0.1',
    leaseMs: 1000,
    onLost: () => {},
    commit: async (effects: readonly Effect[]) => {
      commits.push(effects)
      const isLarge = effects.some((effect) => effect.type === 'arrive' && effect.value.length > 65_536)
      if (isLarge) throw new TroupeError('TOO_LARGE', 'the result of a child is at most 65536 bytes')
    },
  } as unknown as Delivered
  const parts = { driver, codec, clock: time, scheduler: time } as unknown as MessageParts
  const run = new HandlerRun(parts, { name: 'q' }, delivered, () => {})
  run.message = { headers: { [PARENT_HEADER]: '0.q.f.0' } } as unknown as QueueMessage<unknown>
  const report = 'x'.repeat(100_000)
  run.result(report)
  await run.commit()
  const values = commits.at(-1)?.map((effect) => ('value' in effect ? codec.decode(effect.value) : undefined))
  expect([commits.length, values?.length, values?.[1]]).toEqual([2, 2, report])
  expect(String(values?.[0])).toContain('at most 65536 bytes')
})
