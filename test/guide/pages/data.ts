import { expect } from 'vitest'
import { CLOSE, type Pages, WAIT } from './page.ts'

export const DATA: Pages = {
  'docs/guide/data/from-redis.md': { end: CLOSE, prints: ['ann 7'] },
  'docs/guide/data/fencing.md': {
    reader: `
      const client = { query: async (_: string, values: unknown[]) => ({ rowCount: values.length - 1 }) }
      const [update, id] = ['UPDATE …', 7]`,
    end: CLOSE,
  },
  'docs/guide/data/locks-and-elections.md': {
    reader: `
      let made = 0
      async function plan() { made += 1; return 'work ' + made }
      let migrations = 0
      async function migrate() { migrations += 1; return 'version ' + (migrations + 1) }
      async function readPrices() {}
      async function importFiles(_?: AbortSignal) {}`,
    end: `
      while (made < 2) ${WAIT}
      console.log('planned', 'with', version)
      ${CLOSE}`,
    prints: ['web-3 leads, 0 waiting', 'planned with version 2'],
  },
  'docs/guide/data/eventual-maps.md': {
    end: `
      console.log((await notes.get('todo'))?.values.length)
      ${CLOSE}`,
    prints: ['room 7', '1', '1'],
  },
  'docs/guide/data/expiry-and-counters.md': { end: CLOSE, prints: ['7', '4711', 'true 4 0'] },
  'docs/guide/data/feeds.md': {
    reader: `
      const reminded = Promise.withResolvers<string>()
      const copied = Promise.withResolvers<string>()
      const remind = (key: string, items: string[]) => reminded.resolve(key + ' ' + items)
      const sql = (_: string, values: unknown[]) => copied.resolve(values.join(' '))`,
    end: `
      await troupe.map(carts).touch('ann', 1)
      await troupe.map(users).set('7', { email: 'ann@example.org' })
      const copying = copyPrices().catch(() => {})
      while (!(await troupe.map(byEmail).get('ann@example.org/7')));
      console.log(await reminded.promise, await copied.promise, await troupe.map(byEmail).get('ann@example.com/7'))
      ${CLOSE}
      await copying`,
    prints: ['ann tea tea 90 undefined'],
  },
  'docs/guide/data/caching.md': {
    end: CLOSE,
    // After a pause of a second between two reads, the second one asks the leader too.
    prints: ['<h1>/about</h1>', expect.stringMatching(/^90 (cached|linearizable)$/)],
  },
  'docs/guide/data/values.md': { end: CLOSE, prints: ['true', 'https://example.com/'] },
  'docs/guide/data/definitions.md': { end: CLOSE, prints: ['1 7'] },
  'docs/guide/data/registers.md': { end: CLOSE, prints: ['false'] },
  'docs/guide/data/network-partitions.md': {
    end: `
      console.log(receipt.guarantee, (await troupe.map(carts).set('ann', 'tea')).receipt.guarantee)
      ${CLOSE}`,
    prints: ['linearizable eventual'],
  },
  'docs/guide/data/transactions.md': { end: CLOSE, prints: ['70', '100', '1'] },
  'docs/guide/data/sharding.md': { end: CLOSE, prints: ['2026-07-01/a'] },
  'docs/guide/data/maps.md': {
    reader: `
      const shown: string[] = []
      function show(key: string, { cents }: { cents: number }) { shown.push(key + ' ' + cents) }`,
    end: `
      while (shown.length === 0) { await map.set('de/zoe', { owner: 'Zoe', cents: 1 }); ${WAIT} }
      console.log(lea?.value.owner, shown.length > 0)
      ${CLOSE}`,
    prints: ['100', 'de/ann 120', 'de/eve 50', 'accounts 2', 'people 1', 'Lea true'],
  },
  'docs/guide/data/consistency.md': { end: CLOSE, prints: ['linearizable 1 memory'] },
  'docs/reference/data/redis-recipes.md': { end: CLOSE, prints: ["{ email: 'ann@example.org' }", "[ 'bob', 'ann' ]"] },
  'docs/reference/data/fencing.md': {
    reader: `
      import { createServer } from 'node:http'
      const server = createServer((request, response) => fenced(request, response, () => void response.end('sent')))
      await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
      const { port } = server.address() as { port: number }
      const url = 'http://127.0.0.1:' + port`,
    end: `
      const newer = await troupe.lock('billing')
      for (const { sequencer } of [newer, lock]) {
        const answer = await fetch(url, { headers: { 'x-fence': sequencer } })
        console.log(answer.status, await answer.text())
      }
      server.close()
      ${CLOSE}`,
    prints: ['200 sent', '412 another process holds the lock'],
  },
  'docs/reference/data/eventual-maps.md': { end: CLOSE, prints: ['bob room 7', 'ann', '2'] },
  'docs/reference/data/sharding.md': { end: CLOSE, prints: ['acme n1 n1'] },
  'docs/reference/data/maps.md': { end: CLOSE, prints: ['eve', 'ann', 'ann', 'eve', 'zoe'] },
  'docs/reference/data/caching.md': {},
  'docs/reference/data/locks.md': { end: CLOSE },
  'docs/reference/data/consistency.md': { end: CLOSE, prints: ['undefined 0n linearizable'] },
}
