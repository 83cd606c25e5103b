/** Random calls of locks, semaphores and elections. */

import type { Fence } from '../../../src/contract/contract.ts'
import { type Draw, noise, type Side, type Steps } from './side.ts'

/** No hold of the memory driver runs out, so none may here. */
export const HOLD_MS = 1_000_000_000

export function fenceOf({ requests }: Side, draw: Draw): { readonly fence: Fence } | undefined {
  const hold = draw.of(...requests.filter((each) => each.hold !== undefined))?.hold
  return hold && draw.maybe(0.15, { fence: { name: hold.name, token: hold.token } })
}

export const LOCK_STEPS: Steps<'acquire' | 'unlock' | 'verify'> = {
  acquire: [
    6,
    (side, draw) => {
      const name = side.prefix + draw.of('a', 'b\0é', noise(4096 - side.prefix.length))
      const of = draw.of(1, 3, 3, 3)
      const wish = { of, permits: 1 + draw.below(of), wait: draw.of(true, false), value: Uint8Array.of(draw.below(3)) }
      const request: Side['requests'][number] = { cancel: new AbortController() }
      const times = { ttl: HOLD_MS, timeout: HOLD_MS, lockDelay: draw.of(0, 5000), signal: request.cancel.signal }
      side.say(name, wish)
      side.requests.push(request)
      side.driver[of === 1 ? 'elections' : 'locks'].acquire(name, { ...wish, ...times }).then(
        (hold) => Object.assign(request, { hold, end: 'granted' }),
        (end) => Object.assign(request, { end }),
      )
    },
  ],
  unlock: [
    5,
    (side, draw) => {
      const [at, options] = side.say(-1 - draw.below(6), { ...draw.maybe(0.5, { to: Uint8Array.of(draw.below(3)) }) })
      const request = side.requests.at(at)
      return request?.hold === undefined ? request?.cancel.abort('cancelled') : request.hold.release(options)
    },
  ],
  verify: [
    1,
    ({ driver, requests }) =>
      Promise.all(requests.map(async ({ hold }) => hold && driver.locks.verify(hold.name, hold.token, {}))),
  ],
}

export async function stateOfLocks({ driver, requests, prefix }: Side): Promise<unknown> {
  const locks = (await driver.locks.locks({})).filter(({ name }) => name.startsWith(prefix))
  return [locks, requests.map(({ end }) => end)]
}
