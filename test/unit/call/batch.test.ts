import { expect, test } from 'vitest'
import { TroupeError } from '../../../src/base/error.ts'
import { type Batch, Batcher, type BatchRules } from '../../../src/call/batch.ts'
import { VirtualTime } from '../native/client/world.ts'

/** A batcher of texts, whose batches stay under way until the test answers them. */
function start(rules: Partial<BatchRules<string, string>> = {}) {
  const time = new VirtualTime()
  const sent: string[] = []
  const batches: Batch<string, string>[] = []
  const answers: (() => void)[] = []
  const batcher = new Batcher<string, string>(
    { clock: time, scheduler: time },
    {
      mostCalls: 3,
      mostBytes: 10,
      concurrency: 1,
      flush: 'turn',
      bytesOf: (item) => item.length,
      admit: () => {},
      late: () => new TroupeError('TIMEOUT', 'late'),
      unclear: (cause) => new TroupeError('OUTCOME_UNKNOWN', 'unclear', { cause }),
      async send(batch) {
        const items = batch.openCalls().map(({ item }) => item)
        batches.push(batch)
        sent.push(`${batch.name}: ${items.join()}`)
        await new Promise<void>((resolve) => answers.push(resolve))
        for (const call of batch.openCalls()) call.resolve(call.item.toUpperCase())
      },
      ...rules,
    },
  )
  const add = (item: string, options = {}, name = 'q'): Promise<string> =>
    batcher.add(name, item, options).catch((error: TroupeError) => error.code)
  const answerAll = async (): Promise<void> => {
    for (await time.settle(); answers.length > 0; await time.settle()) answers.shift()?.()
  }
  return { time, batcher, sent, batches, add, answerAll }
}

test('the calls of a turn share batches within the limits, in their order, and each gets its own answer', async () => {
  const { sent, add, answerAll } = start()
  const results = ['a', 'b', 'c', 'd', 'much too long', 'e'].map((item) => add(item))
  await answerAll()
  expect(sent).toEqual(['q: a,b,c', 'q: d', 'q: much too long', 'q: e'])
  expect(await Promise.all(results)).toEqual(['A', 'B', 'C', 'D', 'MUCH TOO LONG', 'E'])
})

test('a batch has each unique key once, and a call without one is alone', async () => {
  const { sent, add, answerAll } = start({ uniqueOf: (item) => (item === '!' ? undefined : item[0]) })
  for (const item of ['a1', 'b1', 'a2', '!', 'c1']) void add(item)
  await answerAll()
  expect(sent).toEqual(['q: a1,b1', 'q: a2', 'q: !', 'q: c1'])
})

test('a call waits while its group has a batch under way, and other groups pass it', async () => {
  const { time, sent, add, answerAll } = start({ concurrency: 8, groupOf: (item) => item[0] })
  for (const item of ['a1', 'b1', 'a2', 'a3', 'a4']) void add(item)
  await time.settle()
  expect(sent).toEqual(['q: a1,a2,a3', 'q: b1'])
  await answerAll()
  expect(sent.slice(2)).toEqual(['q: a4'])
})

test('a full batch leaves at once, after the earlier calls of other names', () => {
  const { sent, add } = start({ flush: 'full', concurrency: 8 })
  void add('x', {}, 'other')
  for (const item of ['a', 'b', 'c', 'd']) void add(item)
  expect(sent).toEqual(['other: x', 'q: a,b,c'])
})

test('a call that gives up is unclear only if it may have taken effect, and is never sent afterwards', async () => {
  const { time, sent, batches, add, answerAll } = start()
  const first = add('a', { timeout: 100 })
  await time.settle()
  for (const call of batches[0]?.openCalls() ?? []) call.mayHaveHappened = true
  const abandoned = batches[0]?.abandoned
  const caller = new AbortController()
  const later = [add('b', { timeout: 100 }), add('c', { signal: caller.signal }), add('d')]
  caller.abort(new TroupeError('ABORTED', 'stop'))
  await time.advance(100)
  await answerAll()
  expect(await Promise.all([first, ...later])).toEqual(['OUTCOME_UNKNOWN', 'TIMEOUT', 'ABORTED', 'D'])
  expect([sent, abandoned?.aborted]).toEqual([['q: a', 'q: d'], true])
})

test('the last failure of a batch explains the timeouts of its calls, and of those behind it', async () => {
  const { time, batches, add } = start()
  const first = add('a', { timeout: 100 })
  await time.settle()
  for (const call of batches[0]?.openCalls() ?? []) call.noteFailure(new TroupeError('UNREACHABLE', 'down'), false)
  expect(await time.until(Promise.all([first, add('b', { timeout: 50 })]))).toEqual(['UNREACHABLE', 'UNREACHABLE'])
})

test('the rules can refuse a call, and learn of the end of each admitted one, also at `close`', async () => {
  const ended: number[] = []
  const admit = (_: number, open: number): void => {
    if (open >= 2) throw new TroupeError('OVERLOADED', 'too many')
  }
  const { batcher, add } = start({ admit, ended: (bytes) => ended.push(bytes) })
  const results = ['a', 'bb', 'ccc'].map((item) => add(item))
  batcher.close(new TroupeError('CLOSED', 'closed'))
  expect(await Promise.all(results)).toEqual(['CLOSED', 'CLOSED', 'OVERLOADED'])
  expect(ended).toEqual([1, 2])
})

test('few calls leave beside a batch that is under way, and many wait for it', async () => {
  const { time, sent, add, answerAll } = start({ concurrency: 8, gathersFrom: 3 })
  for (const item of 'abcd') {
    void add(item)
    await time.settle()
  }
  await answerAll()
  expect(sent).toEqual(['q: a', 'q: b', 'q: c,d'])
})
