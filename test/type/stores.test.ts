import { expectTypeOf, test } from 'vitest'
import type { postgres } from '../../src/adapter/postgres/postgres.ts'
import type { redis } from '../../src/adapter/redis/redis.ts'
import type { sqs } from '../../src/adapter/sqs/sqs.ts'
import type { TroupeWith } from '../../src/api/runtime/troupe-with.ts'
import type { sessionStore } from '../../src/entry/express-session.ts'

type Needed = Parameters<typeof sessionStore>[0]

test('a store takes a Troupe on PostgreSQL or Redis, and none on an engine without maps', () => {
  expectTypeOf<TroupeWith<ReturnType<typeof postgres>>>().toExtend<Needed>()
  expectTypeOf<TroupeWith<ReturnType<typeof redis>>>().toExtend<Needed>()
  expectTypeOf<TroupeWith<ReturnType<typeof sqs>>>().not.toExtend<Needed>()
})
