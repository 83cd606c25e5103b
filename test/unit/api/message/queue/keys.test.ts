import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { all } from '../../../../job-cases.ts'
import { openWith } from '../open-with.ts'
import { openWorld } from '../world.ts'

test('`perKey.limit` must be a whole number of at least 1, and Infinity is no limit', () => {
  for (const limit of [0, 1.5, '3' as never])
    expect(() => defineQueue('q', { perKey: { limit } })).toThrow('`perKey.limit` must be an integer of at least 1')
  expect(defineQueue('q', { perKey: { limit: Number.POSITIVE_INFINITY } }).rules).not.toHaveProperty('keyLimit')
})

test('a purge by key with a wrong key, or with an option for dead letters, removes nothing', async () => {
  const queue = openWorld().troupe.queue(defineQueue('q'))
  await queue.send(1, { key: 'a' })
  await expect(queue.purge('all', { key: null as never })).rejects.toThrow('`key` must be a string')
  await expect(queue.purge('all', { key: 'a', dryRun: true })).rejects.toThrow('`dryRun` needs dead letters')
  await expect(queue.stats({ key: 'a'.repeat(5000) })).rejects.toMatchObject({ code: 'TOO_LARGE' })
  expect(await queue.stats({ key: 'a' })).toMatchObject({ waiting: 1 })
})

test('an engine that knows no keys lists the messages of a key, and refuses to count or purge them', async () => {
  const { driver } = openWorld()
  const without = (facet: object, changes: object): never =>
    new Proxy(facet, {
      get: (target, name) => (name in changes ? Reflect.get(changes, name) : Reflect.get(target, name)?.bind(target)),
    }) as never
  const peek: typeof driver.messages.peek = (name, state, { limit }) => driver.messages.peek(name, state, { limit })
  const queue = openWith({
    ...driver,
    messages: without(driver.messages, { peek }),
    queueAdmin: without(driver.queueAdmin, { keyStats: undefined, purgeKey: undefined }),
  }).queue(defineQueue('q'))
  for (const value of ['b1', 'b2', 'a1', 'b3', 'a2', 'a3']) await queue.send(value, { key: value.charAt(0) })
  expect((await all(queue.peek({ key: 'a', limit: 2 }))).map(({ value }) => value)).toEqual(['a1', 'a2'])
  await expect(queue.stats({ key: 'a' })).rejects.toThrow('cannot count, pause or purge the messages of one key')
  await expect(queue.purge('all', { key: 'a' })).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  expect((await queue.stats()).waiting).toBe(6)
})
