import { expect, test } from 'vitest'
import type { CallOptions, FacetDriver } from '../../src/contract/contract.ts'
import { completeDriver } from '../../src/contract/middleware/complete.ts'
import { type Case, caseContext } from '../../src/testing/conformance/case.ts'
import { TopicScene } from '../../src/testing/conformance/scene.ts'
import { runWithSlack } from '../../src/testing/conformance/slack.ts'

/** Runs a case with a slack of 3 s on a driver that has only these methods for topics. */
function runOn(topics: object, run: Case['run']): Promise<void> {
  const driver = completeDriver({ name: 'stub', topics, close: async () => {} } as FacetDriver)
  return runWithSlack(
    run,
    caseContext({ driver, name: 'case', connect: async () => driver, sleep: async () => {}, slack: 3000 }),
  )
}

const streamOf = (next: () => Promise<unknown>) => () => ({ [Symbol.asyncIterator]: () => ({ next }) })

test('with slack, the calls of a conformance case get a long timeout, unless they have their own', async () => {
  const timeouts: unknown[] = []
  const note = async (...args: unknown[]) => timeouts.push((args.at(-1) as CallOptions).timeout)
  const subscribe = streamOf(async () => ({ done: false, value: Object.freeze({ commit: note }) }))
  await runOn({ publish: note, subscribe }, async (context) => {
    const scene = new TopicScene(context)
    await scene.publish('a')
    const { value: batch } = await scene.subscribe().next()
    await batch.commit({})
    await batch.commit({ timeout: 1 })
  })
  expect(timeouts).toEqual([40_000, 40_000, 1])
})

test('with slack, a call that a failed conformance case leaves behind does not reject later', async () => {
  let close = (_error: Error): void => {}
  const waiting = new Promise((_, reject) => (close = reject))
  const late: unknown[] = []
  const failed = runOn({ subscribe: streamOf(() => waiting) }, async (context) => {
    new TopicScene(context)
      .subscribe()
      .next()
      .catch((error: unknown) => late.push(error))
    throw new Error('the first failure')
  })
  await expect(failed).rejects.toThrow('the first failure')
  close(new Error('closed'))
  await new Promise(setImmediate)
  expect(late).toEqual([])
})
