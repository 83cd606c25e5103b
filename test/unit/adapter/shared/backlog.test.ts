import { setMaxListeners } from 'node:events'
import { afterAll, expect, test } from 'vitest'
import { EtcdClient } from '../../../../src/adapter/etcd/client.ts'
import { PostgresBatches } from '../../../../src/adapter/postgres/connection/batches.ts'
import { RedisBatches } from '../../../../src/adapter/redis/batches.ts'
import type { RedisLink } from '../../../../src/adapter/redis/link.ts'
import { Calls } from '../../../../src/adapter/shared/calls.ts'

const VALUE = new Uint8Array(1024 * 1024)
const end = new AbortController()
const { signal } = end
const never = new Promise<never>(() => {})
setMaxListeners(0, signal)
afterAll(() => end.abort())

function writesToPostgres(): () => Promise<unknown> {
  const rules = { concurrency: 1, isWrite: true, bytesOf: ({ length }: Uint8Array) => length, send: () => never }
  const batches = new PostgresBatches<Uint8Array, true>(new Calls(), rules)
  return () => batches.add('m', VALUE, { timeout: Number.POSITIVE_INFINITY })
}

function writesToRedis(): () => Promise<unknown> {
  const batches = new RedisBatches({ script: () => never, calls: new Calls() } as unknown as RedisLink)
  const shared = { script: { sha: '', text: '' }, key: 'm', isRepeatable: true }
  return async () => batches.run(shared, [VALUE], { signal })
}

function writesToEtcd(): () => Promise<unknown> {
  const client = new EtcdClient([], {})
  const method = { path: '/put', isWrite: true }
  return () => client.send(method as Parameters<EtcdClient['send']>[0], [[1, VALUE]], signal)
}

test.each([
  ['PostgreSQL', writesToPostgres],
  ['Redis', writesToRedis],
  ['etcd', writesToEtcd],
])('once 64 MiB of writes to %s wait for an answer, further ones are refused with OVERLOADED', async (_, begin) => {
  const write = begin()
  // Write 64 MiB or a little more: etcd also counts the few bytes around a value.
  for (let count = 0; count < 64; count++) write().catch(() => undefined)
  await expect(write()).rejects.toMatchObject({ code: 'OVERLOADED' })
})
