/** The keys that the drivers of version 0.5.0 have stored in Redis and in etcd open with all their data. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { etcd } from '../../src/entry/etcd.ts'
import { defineMap, defineQueue, defineTopic, open, type Troupe } from '../../src/entry/index.ts'
import { redis } from '../../src/entry/redis.ts'
import { endAll } from '../process/os-process.ts'
import { messagesDigestOf, PINNED, unpackInto, usersDigestOf } from '../process/released-archive.ts'
import { EtcdServer, hasEtcd } from './etcd-server.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

afterAll(endAll)

function keysOf<Keys>(engine: string): Keys {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-released-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  unpackInto(directory, '0.5.0', engine)
  return JSON.parse(readFileSync(join(directory, 'keys.json'), 'utf8'))
}

test.skipIf(!hasRedis)('the keys of version 0.5.0 in Redis open with all their data (skipped without it)', async () => {
  const server = await RedisServer.start()
  onTestFinished(() => server.end())
  const client = new Redis(server.address)
  for (const [key, ttl, dump] of keysOf<[string, number, string][]>('redis'))
    await client.restore(Buffer.from(key, 'base64'), ttl, Buffer.from(dump, 'base64'))
  await client.quit()

  await using troupe = (await open({ driver: redis(server.address) })) as unknown as Troupe
  expect({ users: await usersDigestOf(troupe), messages: await messagesDigestOf(troupe) }).toEqual(PINNED)
  expect(await troupe.map(defineMap('sessions')).get('ann')).toMatchObject({ value: 1, ttl: expect.any(Number) })
  expect(await troupe.map(defineMap<number>('stock')).increment('tea')).toMatchObject({ value: 211 })
  const links = troupe.map(defineMap('links', { values: 'json' }))
  expect((await links.get('home'))?.value).toEqual({ to: 'https://example.com/' })

  const done = new Set<unknown>()
  for await (const message of troupe.queue(defineQueue<{ n: number }>('mails')).receive()) {
    await message.acknowledge()
    if (done.add(message.value.n).size === 60) break
  }
  const orders = troupe.topic(defineTopic('orders', { partitions: 4 }))
  await orders.publish('after', { key: 'order-1' })
  for await (const { records } of orders.subscribe({ group: 'billing' })) {
    expect(records.map(({ value }) => value)).toEqual(['after'])
    break
  }
})

test.skipIf(!hasEtcd)('the keys of version 0.5.0 in etcd open with all their data (skipped without it)', async () => {
  const server = await EtcdServer.start()
  onTestFinished(() => server.end())
  for (const { key, value } of keysOf<{ kvs: { key: string; value?: string }[] }>('etcd').kvs) {
    const answer = await fetch(`${server.address}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key, value }) })
    expect(await answer.json()).toHaveProperty('header.revision')
  }

  await using troupe = (await open({ driver: etcd(server.address) })) as unknown as Troupe
  expect(await usersDigestOf(troupe)).toBe(PINNED.users)
  await using lock = await troupe.lock('nightly')
  await troupe.map(defineMap<string>('users')).set('fenced', 'again', { fence: lock })
  expect((await troupe.map(defineMap<string>('users')).get('fenced'))?.value).toBe('again')
})
