/** Data for the console to show. Wherever a text is free, it is a script that would change the title of the page. */

import { defineActor } from '../../src/api/actor/server/definition.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { until } from '../process/os-process.ts'

export const SCRIPT = `<script>document.title = 'stolen'</script><img src=x onerror="document.title = 'stolen'">`

const DEAD = 3
const MANY = 150

export async function fill(client: Troupe): Promise<void> {
  await Promise.all([fillMaps(client), fillQueues(client), fillTopics(client), fillRest(client)])
}

async function fillMaps(client: Troupe): Promise<void> {
  const people = client.map(defineMap('people'))
  await people.set('ann', { name: 'Ann', account: 9007199254740993n })
  await people.set(SCRIPT, SCRIPT)
}

async function fillQueues(client: Troupe): Promise<void> {
  const orders = client.queue(defineQueue('orders/eu', { maxAttempts: 1 }))
  for (let at = 0; at < DEAD; at++) await orders.send({ note: SCRIPT }, { key: at === 0 ? SCRIPT : `key-${at}` })
  const worker = orders.work(() => {
    throw new Error(SCRIPT)
  })
  await until(async () => (await orders.stats()).dead === DEAD)
  await worker.close()
  await orders.sendAll([1, 2, 3, 4, 5])
  const daily = { cron: '0 3 * * *', timeZone: 'Europe/Berlin' }
  await client.schedule(defineQueue('orders/eu', { keepRules: true }), 'nightly', daily, { value: 1 })
  const others = Array.from({ length: MANY }, (_, at) => client.queue(defineQueue(`tenant-${at}`)).send(at))
  await Promise.all(others)
}

async function fillTopics(client: Troupe): Promise<void> {
  const clicks = client.topic(defineTopic('clicks', { partitions: 1 }))
  for (let at = 0; at < 6; at++) await clicks.publish({ note: SCRIPT }, { key: at === 0 ? SCRIPT : `key-${at}` })
}

async function fillRest(client: Troupe): Promise<void> {
  await client.lock('migrations')
  const cart = defineActor('cart', { state: () => 0, handlers: { flood: () => {} }, mailbox: { count: 2 } })
  const first = await client.spawn(cart, { name: 'first-cart' })
  for (let at = 0; at < 100; at++) first.cast.flood()
}
