import { expectTypeOf, test } from 'vitest'
import type { TroupeMap, TroupeTopic, TroupeWith } from '../../src/entry/index.ts'
import type { kafka } from '../../src/entry/kafka.ts'
import type { postgres } from '../../src/entry/postgres.ts'
import type { createAdapter } from '../../src/entry/socket.io.ts'
import type { EventOptions } from '../../src/entry/sse.ts'

type Accepted = Parameters<typeof createAdapter>[0]
type Item<Options extends { readonly toEvent?: (item: never) => unknown }> = Parameters<
  NonNullable<Options['toEvent']>
>[0]

test('the adapter for Socket.IO takes the Troupe of each engine that has topics', () => {
  expectTypeOf<TroupeWith<ReturnType<typeof postgres>>>().toExtend<Accepted>()
  expectTypeOf<TroupeWith<ReturnType<typeof kafka>>>().toExtend<Accepted>()
})

test('the options of a stream of events follow from its source', () => {
  expectTypeOf<Item<EventOptions<TroupeTopic<number>>>['value']>().toEqualTypeOf<number>()
  expectTypeOf<Item<EventOptions<TroupeMap<number>>>['type']>().toEqualTypeOf<'set' | 'delete' | 'expired'>()
  expectTypeOf<{ prefix: 'a' }>().not.toExtend<EventOptions<TroupeTopic<number>>>()
})
