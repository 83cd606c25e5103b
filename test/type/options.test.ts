/** The exported types of options check durations and rates, as the calls do. */

import { describe, expectTypeOf, test } from 'vitest'
import {
  type Duration,
  defineEntity,
  defineMap,
  defineQueue,
  defineSupervisor,
  defineTopic,
  defineWorkflow,
  type MapOptions,
  type QueueOptions,
  type SendOptions,
  type Troupe,
  type TroupeQueue,
  type TroupeWith,
} from '../../src/entry/index.ts'
import type { SqsDriver } from '../../src/entry/sqs.ts'

/** Only the compiler checks such a function: nothing calls it. */
type Code = (troupe: Troupe, queue: TroupeQueue<string>) => unknown

describe('a type of options', () => {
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

  test('refuses a text that is no duration', () => {
    expectTypeOf<SendOptions['delay']>().toEqualTypeOf<Duration | undefined>()
    expectTypeOf<{ rate: { limit: 1; per: 'soon' } }>().not.toExtend<QueueOptions>()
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
