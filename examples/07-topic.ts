/** Publishes events that consumer groups read independently, and can read again (docs/guide/messages/topics.md). */

import { defineTopic, open } from 'troupe'

interface OrderEvent {
  readonly order: string
  readonly type: 'placed' | 'paid' | 'shipped'
}

const events = defineTopic<OrderEvent>('orders', { partitions: 4, retention: '30d' })
const prices = defineTopic<number>('prices', { compact: true })

const troupe = await open()
const topic = troupe.topic(events)

// Records of one key keep their order.
for (const type of ['placed', 'paid', 'shipped'] as const) {
  for (const order of ['o-1', 'o-2']) await topic.publish({ order, type }, { key: order })
}

/** Reads `count` records as a member of the group, and commits each batch. */
async function read(group: string, count: number): Promise<Map<string, string[]>> {
  const seen = new Map<string, string[]>()
  let left = count
  for await (const batch of topic.subscribe({ group })) {
    for (const { value } of batch.records) {
      seen.set(value.order, [...(seen.get(value.order) ?? []), value.type])
      left -= 1
    }
    await batch.commit()
    if (left === 0) break
  }
  return seen
}

// Each group gets every record.
console.log('billing saw o-1', (await read('billing', 6)).get('o-1')?.join(', '))
console.log('mailing saw o-2', (await read('mailing', 6)).get('o-2')?.join(', '))

// A group continues after its last commit.
await topic.publish({ order: 'o-3', type: 'placed' }, { key: 'o-3' })
console.log('then billing saw', [...(await read('billing', 1)).keys()].join(', '))

// A group can start again, for example to read everything again after a bug was fixed.
await topic.reset('billing', 'earliest')
const again = await read('billing', 7)
console.log('billing saw it all again:', [...again.keys()].sort().join(', '))
const [lag] = await topic.groups().then((groups) => groups.filter(({ group }) => group === 'mailing'))
console.log(
  'mailing is behind by',
  lag?.partitions.reduce((sum, { committed, end }) => sum + Number(end - committed), 0),
)

// A compacted topic is a table: it keeps the newest record of each key, and `null` deletes the key.
for (const price of [100, 90]) await troupe.topic(prices).publish(price, { key: 'tea' })
await using table = await troupe.topic(prices).table()
console.log('tea is', table.get('tea'))

await troupe.close()
