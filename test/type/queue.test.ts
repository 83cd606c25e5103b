import { expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { defineQueue, type TroupeQueue } from '../../src/entry/index.ts'
import { openWorld } from '../unit/api/message/world.ts'

const { troupe } = openWorld()

test('the result of a request has the type that the definition names', () => {
  const named = troupe.queue(defineQueue<string, number>('named'))
  const checked = troupe.queue(defineQueue('checked', { schema: z.string(), result: z.number() }))
  expectTypeOf(checked).toEqualTypeOf(named)
  expectTypeOf<ReturnType<typeof named.request>>().toEqualTypeOf<Promise<number>>()
  expectTypeOf<ReturnType<typeof named.result>>().toEqualTypeOf<Promise<number | undefined>>()
  named.work((_, { result }) => expectTypeOf(result).parameter(0).toEqualTypeOf<number>())
  expectTypeOf(named).toExtend<TroupeQueue<string>>()
})

test('a result is unknown if the definition names no type, and a schema for results is enough', () => {
  const plain = troupe.queue(defineQueue<string>('plain'))
  const checked = troupe.queue(defineQueue('checked', { result: z.number() }))
  expectTypeOf<ReturnType<typeof plain.request>>().toEqualTypeOf<Promise<unknown>>()
  expectTypeOf<ReturnType<typeof checked.request>>().toEqualTypeOf<Promise<number>>()
})
