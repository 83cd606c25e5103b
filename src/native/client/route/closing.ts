/** Closes a driver in two steps: it takes no more calls, and it ends its connections once its leases are released. */

import type { Millis } from '../../../base/time.ts'
import type { Admission } from './admission.ts'
import { closedError, closeError } from './failure.ts'
import type { Lanes } from './lanes.ts'
import type { Links } from './links.ts'
import type { Operation } from './operation.ts'
import type { Backoff } from './retry-timer.ts'
import type { RouterOptions, Subscriber } from './router-options.ts'
import type { Sessions } from './sessions.ts'

/** How long a closing driver waits until the cluster has confirmed the end of its leases. */
const CLOSE_TIMEOUT_MS: Millis = 1000

interface ClosingPorts extends Pick<RouterOptions, 'clock' | 'scheduler' | 'failed'> {
  readonly admission: Admission
  readonly links: Links
  readonly subscribers: ReadonlySet<Subscriber>
  reject(operation: Operation<unknown>, error: unknown): void
  readonly lanes: Lanes
  readonly sessions: Sessions
  /** The pause of operations whose keys move. */
  readonly replacing: Backoff
}

export class Closing {
  readonly #ports: ClosingPorts
  /** Whether the driver takes only operations that release something. */
  hasBegun = false
  /** Whether the driver sends no operation any more. */
  isShut = false
  #shut: (() => void) | undefined
  #closed: Promise<void> | undefined

  constructor(ports: ClosingPorts) {
    this.#ports = ports
  }

  begin(): Promise<void> {
    this.#closed ??= new Promise((resolve) => this.#close(resolve))
    return this.#closed
  }

  /** Call this when no operation is under way any more. */
  idle(): void {
    this.#shut?.()
  }

  /** Ends the pauses and the sessions of all shards. */
  #endLanes(): void {
    const { lanes, sessions, links, replacing } = this.#ports
    replacing.cancel()
    for (const lane of lanes.all) {
      lane.pause?.cancel()
      sessions.end(lane, lane.openLink ?? links.any())
    }
  }

  #close(closed: () => void): void {
    const { admission, links, subscribers, clock, scheduler, failed } = this.#ports
    const abandon = (operation: Operation<unknown>): void =>
      this.#ports.reject(operation, closeError(operation, failed?.reason))
    this.hasBegun = true
    for (const operation of admission.operations()) if (operation.verb.isRelease !== true) abandon(operation)
    for (const subscriber of subscribers) subscriber.driverClosed(closedError(failed?.reason))
    const timer = scheduler.at(clock.now() + CLOSE_TIMEOUT_MS, () => this.idle())
    this.#shut = () => {
      this.#shut = undefined
      timer.cancel()
      this.isShut = true
      for (const operation of admission.operations()) abandon(operation)
      admission.stop()
      this.#endLanes()
      links.close()
      closed()
    }
    if (admission.isEmpty || !links.isConnected) this.idle()
  }
}
