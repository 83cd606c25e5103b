/** Makes turns from calls, and checks their results. */

/** The usual number of calls in flight. */
export const CALLERS = 32
export const PATIENT = /** @type {const} */ ({ timeout: '2m' })

/**
 * The usual value.
 * @param {number} id
 */
export function order(id) {
  return { id, customer: `customer ${id}`, items: ['tea', 'jam'], cents: 100 + id, isPaid: id % 2 === 0 }
}

/** @typedef {ReturnType<typeof order>} Order */

/**
 * @template Item
 * @param {number} length
 * @param {(at: number) => Item} itemAt
 */
export function times(length, itemAt) {
  return Array.from({ length }, (_, at) => itemAt(at))
}

/**
 * The entries `k0`, `k1` … with their orders.
 * @param {number} count
 */
export function orders(count, prefix = 'k') {
  return times(count, (id) => /** @type {[string, Order]} */ ([`${prefix}${id}`, order(id)]))
}

/**
 * @param {unknown} found
 * @param {unknown} expected
 */
export function check(found, expected) {
  if (found !== expected) throw new Error(`the result must be ${String(expected)}, got ${String(found)}`)
}

/**
 * A turn in which each caller makes one call after the other.
 * @param {number} callers
 * @param {(number: number, caller: number) => Promise<unknown>} call gets numbers that go on from turn to turn
 * @param {number} units how many units one call does
 * @returns {import('./row.d.ts').Turn}
 */
export function calling(callers, call, units = 1) {
  let made = 0
  return async (seconds) => {
    const [first, end] = [made, performance.now() + 1000 * seconds]
    const work = async (/** @type {number} */ caller) => {
      do await call(made++, caller)
      while (performance.now() < end)
    }
    await Promise.all(times(callers, work))
    return units * (made - first)
  }
}

/**
 * Lets a turn end with a check of all units so far.
 * @param {import('./row.d.ts').Turn} turn
 * @param {(units: number) => Promise<unknown>} verify
 * @returns {import('./row.d.ts').Turn}
 */
export function verified(turn, verify) {
  let all = 0
  return async (seconds) => {
    const units = await turn(seconds)
    all += units
    await verify(all)
    return units
  }
}

/** Lets a caller wait until something that it has sent arrives elsewhere. */
export class Arrivals {
  /** @type {Map<number, { left: number, resolve: () => void }>} */
  #awaited = new Map()

  /**
   * @param {number} id
   * @param {() => unknown} send
   * @param {number} left how often it must arrive
   */
  async of(id, send, left = 1) {
    /** @type {PromiseWithResolvers<void>} */
    const { promise, resolve } = Promise.withResolvers()
    this.#awaited.set(id, { left, resolve })
    await send()
    await promise
  }

  /** Throws for an id that nobody has sent, or that arrives too often. */
  note = (/** @type {number} */ id) => {
    const awaited = this.#awaited.get(id)
    if (awaited === undefined) throw new Error(`${id} has arrived, but nobody waits for it`)
    if (--awaited.left > 0) return
    this.#awaited.delete(id)
    awaited.resolve()
  }
}
