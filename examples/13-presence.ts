/**
 * Keeps who is online, and counts visits, on nodes that go on without each other (docs/guide/data/eventual-maps.md).
 */

import { crdt, defineMap, open } from 'troupe'

const online = defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' })
const rooms = defineMap('rooms', {
  consistency: 'eventual',
  merge: crdt.object({ visits: crdt.counter(), people: crdt.set<string>() }),
})

const troupe = await open()

async function enter(person: string, room: string): Promise<void> {
  await troupe.map(online).set(person, room)
  // Two nodes can do this at the same time: both visits count, and both people are in the room.
  await troupe.map(rooms).change(room, ({ visits, people }) => {
    visits.add(1)
    people.add(person)
  })
}

async function leave(person: string): Promise<void> {
  const room = (await troupe.map(online).get(person))?.value
  await troupe.map(online).delete(person)
  if (room !== undefined) await troupe.map(rooms).change(room, ({ people }) => people.delete(person))
}

await Promise.all([enter('ann', 'lobby'), enter('bob', 'lobby'), enter('zoe', 'garden')])
await leave('bob')

for await (const { key, value } of troupe.map(online).scan()) console.log(key, 'is in the', value)
for await (const { key, value } of troupe.map(rooms).scan()) {
  console.log(key, 'had', value.visits, 'visits; here now:', [...value.people].sort().join(', '))
}

await troupe.close()
