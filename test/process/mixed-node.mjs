/** A replica that makes mixed calls on all features, many of them with new names. It prints its sizes 30 times. */

import { crdt, defineActor, defineEntity, defineMap, defineQueue, defineTopic, defineWorkflow, open } from 'troupe'

const [options = '{}', calls] = process.argv.slice(2)
const call = { timeout: 180_000 }
// All data ends soon, so that its size stays level.
const [ttl, retention] = /** @type {const} */ (['2s', '30s'])
const lastWins = /** @type {const} */ ({ consistency: 'eventual', merge: 'last-writer-wins' })
const effects = defineTopic('effects', { maxRecords: 1000 })
const [jobs, quotes, accounts] = [defineQueue('jobs'), defineQueue('quotes'), defineMap('accounts')]
const cart = defineEntity('cart', { state: () => ({ count: 0 }), handlers: { add: (self) => ++self.state.count } })
const alarm = defineEntity('alarm', {
  state: () => ({}),
  handlers: { arm: (self) => self.setTimer('ring', { delay: 500 }), ring: (self) => self.destroy() },
})
const child = defineWorkflow('child', (run) => run.step('work', () => 1), { retention })
const order = defineWorkflow(
  'order',
  async (run) => {
    await run.step('first', ({ publish }) => publish(effects, 'order'))
    await run.sleep(10)
    await run.child(child, undefined)
  },
  { retention },
)
const counter = defineActor('counter', { state: () => ({}), handlers: { add: () => 1, end: (self) => self.stop() } })

const troupe = await open({ ...JSON.parse(options), entities: [cart, alarm], workflows: [order, child] })
const plain = troupe.map(defineMap('plain'))
const ranged = troupe.map(defineMap('ranged', { sharding: 'range' }))
const registers = troupe.map(defineMap('registers', { consensus: 'paxos' }))
const eventual = troupe.map(defineMap('eventual', lastWins))
const online = troupe.map(defineMap('online', { ...lastWins, ttl }))
const likes = troupe.map(defineMap('likes', { consistency: 'eventual', merge: crdt.counter() }))
const sessions = troupe.map(defineMap('sessions', { ttl }))
const pages = troupe.map(defineMap('pages', { cache: true }))
const logins = troupe.rateLimit('logins', { limit: 5, per: '1s' })
const text = 'x'.repeat(200)

troupe.queue(jobs).work((_, { publish }) => publish(effects, 'job'), { concurrency: 64 })
troupe.queue(quotes).work((_, { result }) => result(1, { retention }), { concurrency: 8 })
const audit = async () => {
  const group = { group: 'audit', autoCommit: true, onSkipped: () => {} }
  for await (const _ of troupe.topic(effects).subscribe(group));
}
const watch = async () => {
  for await (const _ of plain.watch());
}
for (const loop of [audit, watch]) void loop()

/** @type {[share: number, make: (id: string, key: string) => Promise<unknown>][]} */
const KINDS = [
  [14, (_, key) => plain.set(key, text, call)],
  [20, (_, key) => plain.get(key, call)],
  [3, (_, key) => ranged.set(key, text, call)],
  [3, (_, key) => registers.set(key, text, call)],
  [3, (_, key) => eventual.set(key, text, call)],
  [2, (id) => online.set(id, 1, call)],
  [2, () => likes.change('all', (count) => count.add(1), call)],
  [8, (id) => sessions.set(id, text, call)],
  [4, () => plain.increment('count', 1, call)],
  [4, (_, key) => troupe.transaction((each) => [each.set(accounts, key, 1), each.publish(effects, 'transfer')], call)],
  [10, (id) => troupe.queue(jobs).send(1, { key: id, ...call })],
  [1, () => troupe.queue(quotes).request(1, call)],
  [5, (id) => troupe.topic(effects).publish(text, { key: id, ...call })],
  [8, (_, key) => troupe.entity(cart, key).with(call).add()],
  [2, (id) => troupe.entity(alarm, id).with(call).arm()],
  [2, async (id) => (await troupe.workflow(order).start(undefined, { id, ...call })).result(call)],
  [2, (id) => troupe.withLock(id, () => {}, call)],
  [3, (id) => logins.take(id, call)],
  [3, (_, key) => pages.remember(key, () => text, { ttl, ...call })],
  [1, () => troupe.spawn(counter).then((actor) => actor.call.add().then(() => actor.cast.end()))],
]
const MIX = KINDS.flatMap(([share, make]) => Array.from({ length: share }, () => make))

for (let part = 1, next = 0; part <= 30; part++) {
  const work = async () => {
    while (next < (Number(calls) * part) / 30)
      await MIX[(next * 37) % 100]?.(`${process.pid}-${next++}`, `${next % 997}`)
  }
  await Promise.all(Array.from({ length: 128 }, work))
  globalThis.gc?.()
  const { rss, heapUsed, arrayBuffers } = process.memoryUsage()
  console.log(JSON.stringify({ calls: next, resident: rss, heap: heapUsed, buffers: arrayBuffers }))
}
// The node goes on, because the other replicas may still need it.
console.log('done')
