/** Actors that run in threads. Their threads import this file. */

import { defineActor } from 'troupe'

export const worker = defineActor('worker', {
  isolate: import.meta.url,
  state: (/** @type {number | 'fail' | 'ignore'} */ first, self) => {
    if (first === 'fail') throw new TypeError('no such number')
    if (first === 'ignore') return self.exit('ignore')
    return { sum: first }
  },
  handlers: {
    add: (self, /** @type {number} */ by) => {
      self.state.sum += by
      return self.state.sum
    },
    give: (_self, /** @type {unknown} */ value) => value,
    self: (self) => self.ref,
    ask: (_self, /** @type {import('../../src/entry/index.ts').ActorRef<any>} */ other, /** @type {number} */ by) =>
      other.call.add?.(by),
    compute: () => {
      for (;;);
    },
    decline: () => {
      const cause = new RangeError('limit 5')
      throw Object.assign(new Error('declined', { cause }), { name: 'PaymentError', code: 'E_CARD', amount: 12 })
    },
    exitProcess: () => process.exit(3),
    forget: () => void Promise.reject(new Error('forgotten')),
    throwLater: () =>
      void setTimeout(() => {
        throw new Error('from a timer')
      }),
  },
})

export const trapper = defineActor('trapper', {
  isolate: import.meta.url,
  trapExits: true,
  state: () => ({ reasons: /** @type {unknown[]} */ ([]) }),
  handlers: { reasons: (self) => self.state.reasons },
  exited: (self, { reason }) => void self.state.reasons.push(reason),
  terminate: async (_self, reason) => {
    if (reason !== 'normal') throw new Error(`cleaned up after ${String(reason)}`)
  },
})

/** Do not export this actor, so that no thread can find it. */
const hidden = defineActor('hidden', { isolate: import.meta.url, state: () => 0, handlers: {} })
export const findHidden = () => hidden
