import { expect, test, vi } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { pageByTime } from '../../../../../src/tool/server/route/message-order.ts'
import type { MessagesAnswer } from '../../../../../src/tool/server/schema/answer/queues.ts'
import { messageItem } from '../../../../../src/tool/server/schema/message.ts'
import { openApiWorld } from '../cluster-api.ts'

const KEYS = Array.from({ length: 12 }, (_, at) => `key-${at}`)

async function allPages(read: (after: string | undefined) => Promise<MessagesAnswer>): Promise<MessagesAnswer[]> {
  const pages = [await read(undefined)]
  while (pages.at(-1)?.next !== undefined) pages.push(await read(pages.at(-1)?.next))
  return pages
}

test('`order=time` lists each message once and in the order of time, across shards and pages', {
  tags: 'long',
}, async () => {
  const { serve, settled, cluster } = await openApiWorld()
  const api = await serve('n1')
  const queue = api.troupe.queue(defineQueue('mails'))
  const list = async (query: string) => {
    const start = `?queue=mails&order=time&limit=5&${query}`
    const pages = await settled(
      allPages((after) => api.get('GET /api/messages', after ? `${start}&after=${after}` : start)),
    )
    return pages.flatMap(({ items }) => items)
  }
  const keysOf = async (query: string) => (await list(query)).map(({ key }) => key)
  for (const key of KEYS) await settled(queue.send(1, { key }))
  expect(new Set((await list('state=waiting')).map(({ id }) => id.split('.')[0])).size).toBeGreaterThan(1)
  expect([await keysOf('state=waiting'), await keysOf('filter=key')]).toEqual([KEYS, KEYS])
  for (const [at, key] of KEYS.entries()) await settled(queue.send(1, { key, ttl: 30_000 - 2000 * at }))
  await cluster.run(40_000)
  expect(await keysOf('state=dead')).toEqual(KEYS)
  expect((await settled(api.ask('GET /api/messages?queue=mails&order=time&state=dead&after=x'))).status).toBe(400)

  let now = 0
  const slow = { now: () => (now += 1000) }
  const listing = { queue, state: 'dead', limit: 2, fits: undefined } as const
  const pageAfter = (after?: string) =>
    pageByTime({ ...listing, after, itemOf: (one) => messageItem(one, false) }, {}, slow)
  const sections = await settled(allPages(pageAfter))
  expect(sections.every(({ isOrderPartial }) => isOrderPartial)).toBe(true)
  expect(sections.flatMap(({ items }) => items.map(({ key }) => key)).sort()).toEqual(KEYS.toSorted())

  vi.spyOn(queue, 'stats').mockResolvedValue({ ...(await settled(queue.stats())), dead: 20_001 })
  const many = await settled(allPages(pageAfter))
  expect(many.flatMap(({ items, sortedBy }) => items.map(({ key }) => [key, sortedBy]))).toEqual(
    KEYS.map((key) => [key, 'sentAt']),
  )
})
