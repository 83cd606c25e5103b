/**
 * Compares the speed of each peer's monotonic clock with this node's, because leases for reads rely on it.
 *
 * A peer reads its clock at some time between this node's question and the arrival of the answer. So two readings give a
 * lowest and a highest possible rate, however long the frames were under way.
 */

import type { NodeId } from '../../../../../base/identity.ts'
import type { Clock, Millis } from '../../../../../base/time.ts'
import { MOST_CLOCK_RATIO } from '../../../protocol/raft/lease.ts'
import type { ClockEvent } from '../shared/ports.ts'

/** How many readings of each peer are kept: those of about three seconds. */
const READINGS = 16
/** How far apart two readings must be to show that clocks agree, so that one good moment does not bring leases back. */
const LEAST_SPAN_MS: Millis = 1000
/** How long clocks count as agreeing without a newer reading that shows it. */
const VALID_MS: Millis = 1000

/** The time of a peer, and this node's times before and after the peer read it. */
interface Reading {
  readonly asked: Millis
  readonly time: Millis
  readonly answered: Millis
}

interface PeerClock {
  readonly readings: readonly Reading[]
  readonly agreesUntil: Millis
}

interface ClockPorts {
  readonly clock: Clock
  observe(event: ClockEvent): void
}

export class ClockRates {
  readonly #ports: ClockPorts
  readonly #peers = new Map<NodeId, PeerClock>()
  readonly #drifting = new Set<NodeId>()

  constructor(ports: ClockPorts) {
    this.#ports = ports
  }

  /** Whether the peer's clock is known to agree with this node's, and no peer's clock is known to drift. */
  agrees(node: NodeId): boolean {
    const until = this.#peers.get(node)?.agreesUntil ?? -Infinity
    return this.#drifting.size === 0 && this.#ports.clock.now() < until
  }

  /** Notes the time with which a peer has just answered the question that this node sent at `asked`. */
  read(node: NodeId, asked: Millis, time: Millis): void {
    const newest = { asked, time, answered: this.#ports.clock.now() }
    const { readings = [], agreesUntil = -Infinity } = this.#peers.get(node) ?? {}
    const drifted = readings.findLast((earlier) => showsDrift(earlier, newest))
    if (drifted !== undefined) {
      // Forget the earlier readings: an average over a longer time could hide the drift.
      this.#peers.set(node, { readings: [newest], agreesUntil: -Infinity })
      const rate = (time - drifted.time) / (middleOf(newest) - middleOf(drifted))
      if (!this.#drifting.has(node)) this.#ports.observe({ type: 'clock-drift', node, rate })
      this.#drifting.add(node)
      return
    }
    const agrees = readings.some((earlier) => showsAgreement(earlier, newest))
    this.#peers.set(node, {
      readings: [...readings.slice(1 - READINGS), newest],
      agreesUntil: agrees ? asked + VALID_MS : agreesUntil,
    })
    if (agrees && this.#drifting.delete(node)) this.#ports.observe({ type: 'clock-back', node })
  }

  /** Forgets a peer whose connection has closed: it may return as another process, with another clock. */
  forget(node: NodeId): void {
    this.#peers.delete(node)
    this.#drifting.delete(node)
  }
}

/** Whether every rate that fits both readings is beyond the bound. */
function showsDrift(earlier: Reading, later: Reading): boolean {
  const { passed, shortest, longest } = between(earlier, later)
  // Readings that overlap may have been taken in either order.
  return shortest > 0 && (passed > longest * MOST_CLOCK_RATIO || passed * MOST_CLOCK_RATIO < shortest)
}

/** Whether every rate that fits both readings is within the bound. */
function showsAgreement(earlier: Reading, later: Reading): boolean {
  const { passed, shortest, longest } = between(earlier, later)
  return shortest >= LEAST_SPAN_MS && passed <= shortest * MOST_CLOCK_RATIO && passed * MOST_CLOCK_RATIO >= longest
}

/** The time between two readings: `passed` on the peer's clock, and from `shortest` to `longest` on this node's. */
function between(earlier: Reading, later: Reading): Record<'passed' | 'shortest' | 'longest', Millis> {
  return {
    passed: later.time - earlier.time,
    shortest: later.asked - earlier.answered,
    longest: later.answered - earlier.asked,
  }
}

function middleOf({ asked, answered }: Reading): Millis {
  return (asked + answered) / 2
}
