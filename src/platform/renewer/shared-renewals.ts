/** The renewals of a delegation, in memory that a program's thread shares with its renewer. */

import { hrtime } from 'node:process'
import type { Clock, Millis } from '../../base/time.ts'
import type { Renewals } from '../../call/held-lease.ts'

const CELL = { sentAt: 0, answeredAt: 1, renewerSentAt: 2, isEnded: 3 } as const
const NANOS = 1e6
/** The clock that all threads have in common. Fake timers that a test installs later do not replace it. */
const processNanos = hrtime.bigint.bind(hrtime)

/**
 * Converts times between the clock of this thread and that of the process. A thread may be interrupted between the two
 * clocks, so it reads them in the order that makes a time earlier, and a lease shorter.
 */
export class SharedRenewals implements Renewals {
  readonly cells: BigInt64Array
  readonly #clock: Clock

  constructor(clock: Clock, cells: BigInt64Array = new BigInt64Array(new SharedArrayBuffer(32))) {
    this.#clock = clock
    this.cells = cells
  }

  get sentAt(): Millis {
    return this.#read(CELL.sentAt)
  }

  set sentAt(at: Millis) {
    this.#write(CELL.sentAt, at)
  }

  get answeredAt(): Millis {
    return this.#read(CELL.answeredAt)
  }

  set answeredAt(at: Millis) {
    this.#write(CELL.answeredAt, at)
  }

  get renewerSentAt(): Millis {
    return this.#read(CELL.renewerSentAt)
  }

  set renewerSentAt(at: Millis) {
    this.#write(CELL.renewerSentAt, at)
  }

  get isEnded(): boolean {
    return Atomics.load(this.cells, CELL.isEnded) === 1n
  }

  set isEnded(isEnded: boolean) {
    Atomics.store(this.cells, CELL.isEnded, isEnded ? 1n : 0n)
  }

  #read(cell: number): Millis {
    const at = Atomics.load(this.cells, cell)
    const now = this.#clock.now()
    const age = processNanos() - at
    // Only a faked clock shows a time in the future.
    return at === 0n || age < 0n ? Number.NEGATIVE_INFINITY : now - Number(age) / NANOS
  }

  #write(cell: number, at: Millis): void {
    const now = processNanos()
    Atomics.store(this.cells, cell, now - BigInt(Math.ceil((this.#clock.now() - at) * NANOS)))
  }
}
