/**
 * A chat room with presence: groups of actors that may run in any process of the cluster
 * (docs/guide/actors/actors-in-a-cluster.md).
 */

import { defineActor, open, type Troupe } from 'troupe'

interface Line {
  readonly from: string
  readonly text: string
}

/** One actor for each person who is connected, such as for each web socket. */
const session = defineActor('session', {
  state: (name: string) => ({ name, seen: [] as string[] }),
  handlers: { seen: (self) => self.state.seen },
  message: (self, line) => {
    const { from, text } = line as Line
    self.state.seen.push(`${from}: ${text}`)
  },
})

async function enter(troupe: Troupe, name: string) {
  const actor = await troupe.spawn(session, { input: name })
  await troupe.actors.group('lobby').join(actor, { meta: { name } })
  return actor
}

const troupe = await open()
const lobby = troupe.actors.group<Line, { readonly name: string }>('lobby')

// One stream has the members and then each change, so a page that shows who is online never misses anybody.
const online = new Set<string>()
const watching = new AbortController()
const showing = (async () => {
  for await (const change of lobby.watch({ signal: watching.signal })) {
    if (change.type === 'members') for (const { meta } of change.members) online.add(meta.name)
    else if (change.type === 'left') online.delete(change.member.meta.name)
    else online.add(change.member.meta.name)
  }
})().catch(() => {})

const ann = await enter(troupe, 'ann')
const bob = await enter(troupe, 'bob')
await lobby.broadcast({ from: 'ann', text: 'hello' }, { except: ann })
await lobby.broadcast({ from: 'bob', text: 'hi ann' }, { except: bob })
console.log('ann has seen', await ann.call.seen())

// A session that ends, for whatever reason, leaves the room by itself.
bob.exit()
await bob.ended()
while (online.has('bob')) await new Promise((again) => setTimeout(again, 10))
console.log('online:', [...online].join(', '))

watching.abort()
await showing
await troupe.close()
