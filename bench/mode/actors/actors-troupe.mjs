/** Measures actors of Troupe: reads lines such as `call:1000`, and prints what an operation costs. */

import { createInterface } from 'node:readline'
import { defineActor, defineDynamicSupervisor, memoryDriver, open } from '../../../dist/entry/index.js'

const troupe = await open({ driver: memoryDriver() })
const NO_LIMIT = { timeout: Number.POSITIVE_INFINITY }
/** Casts in a row, before the program waits for the actor. */
const BATCH = 1_000
const RING = 1_000

/** @typedef {{ readonly left: number }} Message */
/** @typedef {import('../../../dist/entry/index.js').ActorRef} ActorRef */
/**
 * @template Message
 * @typedef {import('../../../dist/entry/index.js').ProcessSelf<Message>} ProcessSelf
 */

/** Actors that pass a message around. */
class Ring {
  /** @type {ActorRef[]} */
  members = []
  /** @type {() => void} */
  #done = () => {}

  /**
   * @param {number} at
   * @param {Message} message
   */
  pass(at, { left }) {
    if (left === 0) this.#done()
    else this.members[(at + 1) % RING]?.send({ left: left - 1 })
  }

  /** @param {number} hops */
  async run(hops) {
    const finished = new Promise((resolve) => {
      this.#done = () => resolve(undefined)
    })
    this.members[0]?.send({ left: hops })
    await finished
    return this.members
  }
}

const counter = defineActor('counter', {
  state: () => ({ n: 0 }),
  handlers: {
    add: (self, /** @type {{ by: number }} */ { by }) => {
      self.state.n += by
      return { n: self.state.n }
    },
  },
})
const one = await troupe.spawn(counter)
const supervisor = await troupe.spawn(defineDynamicSupervisor('supervisor'))

/** Each takes the number of operations, and returns the actors to end after the measurement. */
const workloads = {
  /** @param {number} count */
  async call(count) {
    for (let left = count; left > 0; left--) await one.call.add({ by: 1 })
    return []
  },
  /** @param {number} count */
  async cast(count) {
    for (let sent = 0; sent < count; sent += BATCH) {
      for (let left = BATCH; left > 0; left--) one.cast.add({ by: 1 })
      await one.with(NO_LIMIT).call.add({ by: 1 })
    }
    return []
  },
  /** @param {number} count */
  async hop(count) {
    const ring = new Ring()
    const member = defineActor('member', {
      state: (/** @type {number} */ at) => at,
      handlers: {},
      message: (self, message) => ring.pass(self.state, /** @type {Message} */ (message)),
    })
    for (let at = 0; at < RING; at++) ring.members.push(await troupe.spawn(member, { input: at }))
    return ring.run(count)
  },
  /** @param {number} count */
  async 'process hop'(count) {
    const ring = new Ring()
    for (let at = 0; at < RING; at++) {
      const member = await troupe.spawn(async (/** @type {ProcessSelf<Message>} */ self) => {
        for await (const message of self.mailbox) ring.pass(at, message)
      })
      ring.members.push(member)
    }
    return ring.run(count)
  },
  /** @param {number} count */
  async spawn(count) {
    const actors = []
    for (let left = count; left > 0; left--) actors.push(await troupe.spawn(counter))
    return actors
  },
  /** @param {number} count */
  async 'supervised start'(count) {
    const actors = []
    for (let left = count; left > 0; left--) {
      const actor = await supervisor.call.start({ run: counter, restart: 'temporary' })
      if (actor !== undefined) actors.push(actor)
    }
    return actors
  },
}

function cpuNanoseconds() {
  const { user, system } = process.cpuUsage()
  return 1000 * (user + system)
}

/** @param {number} count */
async function idleBytes(count) {
  globalThis.gc?.()
  const before = process.memoryUsage().heapUsed
  const actors = await workloads.spawn(count)
  globalThis.gc?.()
  const bytes = (process.memoryUsage().heapUsed - before) / count
  for (const actor of actors) actor.exit('kill')
  return bytes
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name = '', count = ''] = line.split(':')
  if (name === 'idle bytes') {
    console.log(await idleBytes(Number(count)))
    continue
  }
  const began = cpuNanoseconds()
  const actors = await workloads[/** @type {keyof typeof workloads} */ (name)](Number(count))
  console.log((cpuNanoseconds() - began) / Number(count))
  for (const actor of actors) actor.exit('kill')
}
process.exit()
