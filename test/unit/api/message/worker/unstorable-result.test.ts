import { expect, test } from 'vitest'
import type { MessageParts } from '../../../../../src/api/message/parts.ts'
import { defineQueue, type QueueMessage } from '../../../../../src/api/message/queue.ts'
import { HandlerRun } from '../../../../../src/api/message/worker/handler-run.ts'
import { PARENT_HEADER } from '../../../../../src/base/binary/headers.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { ValueCodec } from '../../../../../src/base/value/codec.ts'
import type { Delivered, Effect } from '../../../../../src/contract/contract.ts'
import { openWorld } from '../world.ts'

test('if the result of a handler cannot be stored, the message is handled once, and `result` rejects with the reason', async () => {
  const { troupe, pass, warnings } = openWorld()
  const queue = troupe.queue(defineQueue<string>('q', { maxAttempts: 3, retry: () => 10 }))
  let runs = 0
  const worker = queue.work((_, { result }) => {
    runs++
    result({ parse: () => 1 })
  })
  const { id } = await queue.send('a')
  await pass(1000)
  expect([runs, (await queue.stats()).dead]).toEqual([1, 0])
  const message = expect.stringContaining('value.parse')
  await expect(queue.result(id)).rejects.toMatchObject({ code: 'UNSERIALIZABLE', outcome: 'unknown', message })
  expect(warnings).toEqual([expect.stringContaining('cannot be stored')])
  await worker.close()
})

test.each([
  ['UNSERIALIZABLE', undefined, { parse: () => 1 }],
  ['UNSERIALIZABLE', 'json', { count: 1n }],
  ['TOO_LARGE', undefined, 'x'.repeat(2_000_000)],
] as const)('a request rejects with %s if its result cannot be stored (values: %s)', async (code, values, value) => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(values === undefined ? defineQueue('q') : defineQueue<unknown>('q', { values }))
  queue.work((_, { result }) => result(value))
  const answer = queue.request(1).catch((error) => ({ rejected: error }))
  await pass(1000)
  expect(await answer).toMatchObject({ rejected: { code, outcome: 'unknown' } })
})

test('a request resolves with an error that the handler has stored on purpose', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(defineQueue('q'))
  queue.work((_, { result }) => result(new Error('declined')))
  const answer = queue.request(1)
  await pass(1000)
  expect(await answer).toMatchObject({ message: 'declined' })
})

test('the handler of a flow gets no error among the results of its children', async () => {
  const { troupe, pass } = openWorld()
  const [parents, children] = [defineQueue('parents', { maxAttempts: 1 }), defineQueue('children')]
  troupe.queue(children).work((_, { result }) => result({ parse: () => 1 }))
  troupe.queue(parents).work(async (_, context) => context.result(await context.children()))
  const { id } = await troupe.queue(parents).sendFlow(1, (flow) => flow.send(children, 1))
  await pass(1000)
  expect(await troupe.queue(parents).inspect(id)).toMatchObject({
    state: 'dead',
    lastError: { code: 'UNSERIALIZABLE' },
  })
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
