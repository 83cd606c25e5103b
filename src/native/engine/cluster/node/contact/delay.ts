/** Estimates how long a link or a disk takes, from its last few seconds. */

import type { Millis } from '../../../../../base/time.ts'

/** How long a measurement counts. */
export const WINDOW_MS: Millis = 4000
/** A busy engine may add so much to a single measurement. TCP takes longer to repeat a lost packet. */
const BUSY_MS: Millis = 100
/** The part of the measurements that may be slow without any effect. */
const IGNORED = 0.3
/** How many unanswered questions are remembered. The oldest one counts, so later ones may be left out. */
const MOST_OPEN = 16

/** The durations of the last seconds. */
export class Durations {
  readonly #recent: { readonly at: Millis; readonly ms: Millis }[] = []
  readonly #busyMs: Millis

  /** @param busyMs how much load may add to a measurement */
  constructor(busyMs: Millis = BUSY_MS) {
    this.#busyMs = busyMs
  }

  add(ms: Millis, now: Millis): void {
    while (now - (this.#recent[0]?.at ?? now) >= WINDOW_MS) this.#recent.shift()
    this.#recent.push({ at: now, ms })
  }

  /**
   * Returns the shortest duration, because load does not change it. If a third of the durations is much longer, as after
   * lost packets or on a starved processor, these count instead. Undefined if nothing was measured.
   *
   * @param running how long the measurements that have not ended have taken so far
   */
  typical(now: Millis, running: readonly Millis[] = []): Millis | undefined {
    const ended = this.#recent.filter(({ at }) => now - at < WINDOW_MS).map(({ ms }) => ms)
    const all = [...ended, ...running.filter((ms) => ms > this.#busyMs)].sort((one, other) => other - one)
    return all.length === 0
      ? undefined
      : Math.max(all.at(-1) ?? 0, (all[Math.floor(all.length * IGNORED)] ?? 0) - this.#busyMs)
  }
}

/** Estimates how long the frames of a peer are under way, from the answers to questions for its time. */
export class Delay {
  /** When this node asked the questions that have no answer yet, the oldest first. */
  #open: Millis[] = []
  #roundTripMs: Millis = 0
  readonly #roundTrips = new Durations()

  asked(at: Millis): void {
    if (this.#open.length < MOST_OPEN) this.#open.push(at)
  }

  answered(askedAt: Millis, now: Millis): void {
    this.#open = this.#open.filter((at) => at > askedAt)
    this.#roundTripMs = now - askedAt
    this.#roundTrips.add(this.#roundTripMs, now)
  }

  /** Returns the typical round trip of the last seconds. */
  roundTrip(now: Millis): Millis {
    const running = this.#open.map((at) => now - at)
    return this.#roundTrips.typical(now, running) ?? 0
  }

  /**
   * Returns when the peer sent a frame that arrived at `arrivedAt`. The whole round trip counts, because nobody knows
   * which direction was the slow one. An answer comes after all earlier frames, so while one is missing, the frame may be
   * as old as its question.
   */
  sentAt(arrivedAt: Millis): Millis {
    return Math.min(arrivedAt - this.#roundTripMs, this.#open[0] ?? arrivedAt)
  }
}
