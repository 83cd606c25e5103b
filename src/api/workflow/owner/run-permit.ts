/** The permit of a run that keeps losing its program. It lasts until the run makes progress. See decision 114. */

import type { Millis, Timer } from '../../../base/time.ts'
import { SUSPECT_LOSSES } from '../../../contract/convention/message.ts'
import { byRank, type Permit } from '../../message/solitude.ts'
import type { Draft } from '../history/draft.ts'
import type { RunLog } from '../history/run-log.ts'
import type { RunHost } from '../run/host.ts'

/** How long a run waits at most, so that thousands of long steps do not stand in one line. It grows with the rank. */
const MOST_MS: Millis = 60_000
/** A run that has crashed alone lets the others join the line first. */
const BEHIND_MS: Millis = 1000

export class RunPermit {
  /** Whether the history has the record by which a crash counts against the run. */
  hasBegun = false
  /** Resolves when the permit is given or has ended. */
  readonly awaited: Promise<void>
  readonly #waiting = Promise.withResolvers<void>()
  readonly #timer: Timer
  #permit: Permit | undefined
  #isOver = false

  /** @param isRecorded whether this program has added that record when it took the run over */
  constructor(host: RunHost, log: RunLog, isRecorded: boolean, begun: () => void) {
    const { clock, scheduler, solitude } = host.parts
    this.awaited = this.#waiting.promise
    const rank = log.history.recoveries - SUSPECT_LOSSES
    const plan = (draft: Draft): void => {
      if (!this.#isOver && !isRecorded && draft.head?.state === 'running')
        draft.add({ type: 'recovered', id: draft.history.records.length })
    }
    const recorded = (): void => {
      this.hasBegun = true
      begun()
      this.#waiting.resolve()
    }
    const given = (): void => void log.write({ plan }).then(recorded, (error: unknown) => host.broke(log, error))
    this.#timer = scheduler.at(clock.now() + (rank > 0 ? BEHIND_MS : 0), () => {
      this.#permit = solitude.ask(rank, given, byRank(MOST_MS, rank))
    })
  }

  end(): void {
    this.#isOver = true
    this.#waiting.resolve()
    this.#timer.cancel()
    this.#permit?.end()
  }
}
