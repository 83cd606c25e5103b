import { expect, test } from 'vitest'
import { defineActor } from '../../src/api/actor/server/definition.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { browserPath, load, Site } from './site.ts'

/** The number of queues. */
const QUEUES = sizeOf('console', 200)
/** The limit is strict only in the campaign, which has a machine without other load. */
const MOST_MS = IS_CAMPAIGN ? 1000 : 180_000
/** The most bytes that a page gets from the node, so that it is fast on any machine. */
const MOST_BYTES = 1_000_000

/** The pages of the console, each with a text that it shows only with its data. */
const PAGES = [
  ['overview', 'Every shard has a leader.'],
  ['queues', `${QUEUES.toLocaleString('en')} queues`],
  ['queue?queue=tenant-7', 'tenant-7'],
  ['maps', 'people'],
  ['map?map=people', 'ann'],
  ['topics', 'clicks'],
  ['topic?topic=clicks', 'Partitions'],
  ['locks', 'migrations'],
  ['actors', 'first-cart'],
  ['traces', 'Traces'],
  ['logs', 'Logs'],
  ['audit', 'POST /api/queue/pause'],
] as const

async function fill(client: Troupe): Promise<void> {
  const left = Array.from({ length: QUEUES }, (_, at) => at).values()
  const send = async (): Promise<void> => {
    for (const at of left) await client.queue(defineQueue(`tenant-${at}`)).send(at, { timeout: 180_000 })
  }
  await Promise.all(Array.from({ length: 20 }, send))
  await client.map(defineMap('people')).set('ann', 1)
  await client.topic(defineTopic('clicks', { partitions: 1 })).publish(1)
  await client.lock('migrations')
  await client.spawn(defineActor('cart', { state: () => 0, handlers: {} }), { name: 'first-cart' })
}

test.skipIf(browserPath === undefined)(
  `with ${QUEUES} queues, every node serves each page of the console, and the audit log on every node lists each action`,
  async () => {
    const site = await Site.open()
    try {
      await fill(await site.cluster.client())
      const paused = await fetch(new URL('api/queue/pause?queue=tenant-7', site.urlOf('n2')), {
        method: 'POST',
        headers: { authorization: `Bearer ${site.token}` },
      })
      expect(paused.status).toBe(200)
      const slow: string[] = []
      const large: string[] = []
      for (const name of site.cluster.names) {
        const page = await site.visit('overview', site.urlOf(name))
        page.setDefaultTimeout(180_000)
        let bytes = 0
        page.on('response', async (response) => {
          bytes += Number(response.headers()['content-length'] ?? 0)
        })
        for (const [place, text] of PAGES) {
          bytes = 0
          const began = performance.now()
          await load(page, place)
          await page.locator('main').getByText(text).first().waitFor()
          const took = performance.now() - began
          if (IS_CAMPAIGN) console.log(`${name} ${place}: ${took.toFixed(0)} ms`)
          if (took > MOST_MS) slow.push(`${name} ${place}`)
          if (bytes > MOST_BYTES) large.push(`${name} ${place}`)
        }
        await page.context().close()
      }
      expect({ slow, large }).toEqual({ slow: [], large: [] })
    } finally {
      await site.close()
    }
  },
)
