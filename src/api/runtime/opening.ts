/** Holds back the calls of a Troupe that is still opening. They reach the driver in their order, within their timeouts. */

import type { TimePorts } from '../../base/time.ts'
import type { Membership } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { type Facet, type Method, methodOf, wrapDriver } from '../../contract/middleware/wrap.ts'
import type { Operation } from '../../contract/operations.ts'
import { heldMethod, Line } from '../data/line.ts'

/** The stages of an opening. Both reject if it fails, or if the Troupe closes before. */
export interface Opening {
  /** Resolves when the driver can tell its status. */
  readonly connected: Promise<void>
  /** Resolves when the driver may get all calls. */
  readonly ready: Promise<void>
  /** Gives up the opening, unless it has ended. */
  cancel(reason: unknown): void
}

export function openingDriver(driver: CompleteDriver, opening: Opening, ports: TimePorts): CompleteDriver {
  const lineOf = (stage: Promise<void>): Line => new Line(stage, 'the opening of this Troupe', ports)
  const [statuses, calls] = [lineOf(opening.connected), lineOf(opening.ready)]
  const replace = (operation: Operation, facet: Facet): Method => {
    const method = methodOf(operation, facet)
    if (operation.facet !== 'peers') return heldMethod(calls, operation, method)
    return (...args) => (calls.isFree ? method(...args) : lateMembership(calls, () => method(...args) as Membership))
  }
  const connection: Partial<CompleteDriver> = {
    status: (options) => statuses.call(options, driver.status),
    ping: (options) => calls.call(options, async (left) => driver.ping?.(left)),
    outcome: (id, options) => calls.call(options, (left) => driver.outcome(id, left)),
    settled: () => (calls.isEmpty ? driver.settled() : calls.enter({}, driver.settled)),
    close: () => {
      opening.cancel(closed())
      return driver.close()
    },
  }
  return Object.assign(
    wrapDriver(driver, () => true, replace),
    connection,
  )
}

function lateMembership(line: Line, join: () => Membership): Membership {
  let joined: Membership | undefined
  let hasLeft = false
  const ready = line.enter({}, async () => {
    if (!hasLeft) joined = join()
    await joined?.ready
  })
  return {
    get id() {
      return joined?.id ?? ''
    },
    ready,
    leave: () => {
      hasLeft = true
      joined?.leave()
    },
  }
}
