/** The exported types of options are loose about durations and rates, and the calls are exact. */

import { describe, expectTypeOf, test } from 'vitest'
import {
  type CallOptions,
  defineEntity,
  defineMap,
  defineQueue,
  defineSupervisor,
  defineTopic,
  defineWorkflow,
  type ExactSendOptions,
  type FlowChildOptions,
  type ForkOptions,
  type GetOptions,
  type MapOptions,
  type QueueOptions,
  type RateLimit,
  type ReadOptions,
  type RetryPolicy,
  type SendOptions,
  type SupervisorOptions,
  type TopicOptions,
  type Troupe,
  type TroupeQueue,
  type TroupeWith,
  type WorkflowOptions,
  type WorkOptions,
} from '../../src/entry/index.ts'
import type { SqsDriver } from '../../src/entry/sqs.ts'

/** Only the compiler checks such a function: nothing calls it. */
type Code = (troupe: Troupe, queue: TroupeQueue<string>) => unknown

describe('a type of options', () => {
  test('has durations that are read as numbers, also inherited and nested ones', () => {
    const code: Code =
      () =>
      (send: FlowChildOptions, fork: ForkOptions, flow: WorkflowOptions, tree: SupervisorOptions): number[] => [
        (send.delay ?? 0) + (fork.timeout ?? 0),
        typeof send.deduplicate === 'object' ? (send.deduplicate.window ?? 0) : 0,
        flow.steps?.perKey?.rate?.per ?? 0,
        tree.backOff?.(1) ?? 0,
        ...(tree.children ?? []).map((child) => ('shutdown' in child ? child.shutdown : 0)),
      ]
    expectTypeOf(code).toBeFunction()
  })

  test('has rates, retention and policies that are read in their first form', () => {
    const code: Code =
      () =>
      (queue: Required<QueueOptions>, topic: TopicOptions): [RateLimit, RetryPolicy, number, number] => [
        queue.rate,
        queue.retry,
        queue.perKey.rate?.messages ?? 0,
        topic.retention?.age ?? 0,
      ]
    expectTypeOf(code).toBeFunction()
  })

  test('fits the types that have only milliseconds', () => {
    const code: Code =
      () =>
      (send: SendOptions, get: GetOptions): [CallOptions, ReadOptions] => [send, get]
    expectTypeOf(code).toBeFunction()
  })

  test('accepts texts, and fits its call', () => {
    const code: Code = async (_, queue) => {
      interface Mine extends SendOptions {
        readonly key: string
      }
      const mine: Mine = { key: 'ann', delay: '5s' }
      const options: QueueOptions = { rate: { limit: 1, per: '1m' }, retry: (_error, attempt) => `${attempt}s` }
      await queue.send('', mine)
      defineQueue('mail', options)
    }
    expectTypeOf(code).toBeFunction()
  })

  test('keeps a text narrow after `satisfies`, so that its call accepts it', () => {
    const code: Code = async (_, queue) => {
      const send = { delay: '5s', deduplicate: { id: 'a', window: '1m' } } satisfies SendOptions
      const rules = { lease: '1m', perKey: { rate: { limit: 1, per: '1s' } } } satisfies QueueOptions
      const cached = { ttl: '1h', cache: { maxStaleness: '1s' } } satisfies MapOptions
      await queue.send('', send)
      return [defineQueue('mail', rules), defineMap('users', cached)]
    }
    expectTypeOf(code).toBeFunction()
  })

  test('checks all its other fields', () => {
    expectTypeOf<SendOptions['priority']>().toEqualTypeOf<number | undefined>()
    expectTypeOf<keyof SendOptions>().toEqualTypeOf<keyof ExactSendOptions>()
    expectTypeOf<WorkOptions<string>['onFailure']>().not.toEqualTypeOf<WorkOptions<number>['onFailure']>()
  })
})

test('a call refuses a text that is no duration', () => {
  const code: Code = async (troupe, queue) => {
    // @ts-expect-error
    await queue.send('', { delay: 'soon' })
    // @ts-expect-error
    await queue.send('', { deduplicate: { id: 'a', window: 'soon' } })
    // @ts-expect-error
    await troupe.lock('nightly', { timeout: 'soon' })
    // @ts-expect-error
    await (troupe as unknown as TroupeWith<SqsDriver>).queue(defineQueue('mail')).send('', { delay: 'soon' })
    // @ts-expect-error
    defineQueue('mail', { rate: { limit: 1, per: 'soon' } })
    // @ts-expect-error
    defineQueue('mail', { retry: () => 'soon' })
    // @ts-expect-error
    defineTopic('orders', { retention: 'soon' })
    // @ts-expect-error
    defineSupervisor('tree', { backOff: () => 'soon' })
    // @ts-expect-error
    defineEntity('cart', { state: () => 0, handlers: {}, idle: 'soon' })
    // @ts-expect-error
    defineWorkflow('order', async () => 0, { timeout: 'soon' })
  }
  expectTypeOf(code).toBeFunction()
})
