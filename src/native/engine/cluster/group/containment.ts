/**
 * Keeps the failure of one group from stopping its node. A replica that cannot execute an entry of its log hands over
 * its leadership, and leaves its group. The same entry could fail on every replica and after each restart, so no node
 * may stop for it.
 */

import { isTroupeError, messageOf, TroupeError } from '../../../../base/error.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis, Scheduler, TimePorts, Timer } from '../../../../base/time.ts'
import { isDamagedBlock, isDamagedCopy } from '../../records/cold-store.ts'

/** The pause before another replica is asked to take over the leadership. */
const RETRY_DELAY_MS: Millis = 500
/**
 * How many times the replica tries to hand over its leadership. Then it assumes that no other can lead, and clients get
 * the reason of its failure.
 */
const ATTEMPTS = 10

export interface ContainmentPorts extends TimePorts {
  /** Returns the other replicas that are connected; undefined if this one does not lead any more. */
  successors(): readonly NodeId[] | undefined
  transfer(to: NodeId): void
  /** Whether this replica is the only voter of its group. */
  isAlone(): boolean
  /** Called when this replica has stopped executing its log. */
  failed(reason: TroupeError): void
  /** Called when the replica no longer leads, and can leave its group. */
  leave(): void
  /** Called when the disk has damaged data of this replica, which has stopped executing its log. */
  damaged(reason: TroupeError): void
  /** Called with a `TroupeError` that concerns the whole node: its disk, or its version. */
  fatal(error: TroupeError): void
}

export class Containment implements Scheduler {
  readonly #ports: ContainmentPorts
  #reason: TroupeError | undefined
  #attempts = 0
  #isOver = false

  constructor(ports: ContainmentPorts) {
    this.#ports = ports
  }

  /** Why the replica has failed; undefined while it executes its log. */
  get reason(): TroupeError | undefined {
    return this.#reason
  }

  /** Whether all attempts to hand over have failed, so that the group has stopped. */
  get hasGivenUp(): boolean {
    return this.#attempts > ATTEMPTS
  }

  stop(): void {
    this.#isOver = true
  }

  run(task: () => void): void {
    if (this.#isOver) return
    try {
      task()
    } catch (error) {
      if (isTroupeError(error, 'DATA_DAMAGED') || isDamagedBlock(error)) this.#damaged(error)
      else if (isTroupeError(error)) this.#ports.fatal(error)
      else this.fail('a task of this replica, such as a timer or a delivery, has failed', error)
    }
  }

  at(at: Millis, task: () => void): Timer {
    return this.#ports.scheduler.at(at, () => this.run(task))
  }

  defer(task: () => void): void {
    this.#ports.scheduler.defer(() => this.run(task))
  }

  /** Stops executing the log. The replica continues to vote, so that another one can lead and send it new data. */
  #damaged(found: TroupeError): void {
    if (this.#reason !== undefined) return
    const error = isDamagedBlock(found)
      ? new TroupeError('DATA_DAMAGED', found.message, { details: found.details })
      : found
    this.#reason = error
    // A restart writes a damaged copy again, and the other replicas serve meanwhile.
    if (isDamagedCopy(found) && !this.#ports.isAlone()) this.#ports.fatal(found)
    else this.run(() => this.#ports.damaged(error))
  }

  /**
   * Stops the replica after a failure.
   *
   * @param failure the failure as a sentence: 'its snapshot cannot be read'
   */
  fail(failure: string, cause: unknown): void {
    if (isDamagedBlock(cause)) this.#damaged(cause)
    if (this.#reason !== undefined) return
    const reason = new TroupeError('INTERNAL', `${failure}: ${messageOf(cause)}`, { cause })
    this.#reason = reason
    this.run(() => this.#ports.failed(reason))
    this.#handOver()
  }

  /**
   * Asks other replicas to take over the leadership. Stopping at once would block the group: nobody is elected while
   * the leader's node answers.
   */
  #handOver(): void {
    const successors = this.#ports.successors()
    if (successors === undefined) {
      this.#ports.leave()
      return
    }
    const successor = successors[this.#attempts++ % successors.length]
    if (successor !== undefined) this.#ports.transfer(successor)
    this.at(this.#ports.clock.now() + RETRY_DELAY_MS, () => this.#handOver())
  }
}
