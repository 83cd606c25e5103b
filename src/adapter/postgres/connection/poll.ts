/**
 * Asks all periodic questions of a program with one statement: whether its loops have work, and whether its leases go on
 * (docs/decisions/0101-an-idle-program-makes-one-poll.md).
 */

import { detached, type Millis } from '../../../base/time.ts'
import { BACKGROUND_TIME, REAL_TIME } from '../../shared/time.ts'
import { Wakeup } from '../../shared/wakeup.ts'
import { type QuestionKind, RENEWING } from '../schema/poll.ts'
import type { Database, Statement } from './database.ts'
import { newId, numbersArray } from './encoding.ts'

/** The longest time between two polls. */
export const ROUND_MS: Millis = 1000
/** The least time between two polls. */
const GAP_MS: Millis = 50
/** The part of its interval after which an asker joins a poll. */
const EARLY = 0.7
/** If a poll of each round searches for so long, as under an old snapshot, renewals soon get a statement of their own. */
const SLOW_MS: Millis = 10
const SLOW_ROUNDS = 4
const ANSWER_MS: Millis = 5000
const pollOf = (isDurable: boolean): Statement => ({
  text: `SELECT * FROM @.answer(${isDurable}, $1, $2, $3, $4, $5) WHERE answer IS NOT NULL`,
  isWrite: false,
  isUnlogged: !isDurable,
  isUrgent: true,
})
const [DURABLE, HINTS] = [pollOf(true), pollOf(false)]

/** `schema/poll.ts` explains the name and the numbers of each kind. */
export interface Question {
  readonly kind: QuestionKind
  readonly name?: string
  readonly numbers?: readonly (number | bigint)[]
}

/** The questions of one asker in one poll. */
export interface Inquiry {
  readonly questions: readonly Question[]
  /** Whether the poll must reach the disk and the standby before it answers. */
  readonly isDurable?: boolean
  /** Gets a number for each question: Infinity if there is nothing to tell, and NaN if a table was locked. */
  answered(answers: readonly number[], notes: readonly (string | null)[]): void
  failed?(): void
}

interface Answer {
  readonly question: number
  readonly answer: number
  readonly note: string | null
}

export interface Asker {
  /** How often it asks. It may ask a little earlier, to share a poll. */
  readonly everyMs: () => Millis
  inquire(sentAt: Millis): Inquiry
}

export class PostgresPoll {
  /** Names this program in the tables. */
  readonly program: bigint = newId()
  readonly #database: Database
  /** Each asker with the time of its last poll. */
  readonly #askers = new Map<Asker, Millis>()
  readonly #wakeup = new Wakeup()
  #everyMs: Millis = ROUND_MS
  /** When the earliest work that the last poll has foreseen is due. */
  #dueAt: Millis = Number.POSITIVE_INFINITY
  #isRunning = false
  #slowSince: Millis = 0
  #slowAt: Millis = 0
  readonly #effort: Inquiry = {
    questions: [{ kind: 'effort' }],
    answered: ([ms = 0]) => {
      const now = REAL_TIME.clock.now()
      if (now - ms - this.#slowAt > ROUND_MS / EARLY) this.#slowSince = now
      if (ms > SLOW_MS) this.#slowAt = now
    },
  }

  constructor(database: Database) {
    this.#database = database
  }

  /** Adds an asker from the next poll on, or notes that it asks more often. Returns the function that removes it. */
  add(asker: Asker, everyMs: Millis = asker.everyMs()): () => void {
    this.#askers.set(asker, Number.NEGATIVE_INFINITY)
    if (!this.#isRunning) void detached(BACKGROUND_TIME.scheduler, () => this.#run())
    else if (everyMs < this.#everyMs) this.#wakeup.wake()
    return () => void this.#askers.delete(asker)
  }

  /**
   * Calls `due` whenever a question finds work. It also does after a failed poll, so that the loop goes on with its own
   * statement, or learns the error from it. Returns the function that ends this.
   */
  watch(questions: () => readonly Question[], due: () => void, everyMs: () => Millis = () => ROUND_MS): () => void {
    const answered = (answers: readonly number[]): void => {
      const ms = answers.reduce(
        (least, each) => (Number.isNaN(each) ? least : Math.min(each, least)),
        Number.POSITIVE_INFINITY,
      )
      if (ms <= 0) due()
      else if (ms < everyMs() && this.#askers.has(asker)) {
        this.#askers.set(asker, Number.NEGATIVE_INFINITY)
        this.#dueAt = Math.min(this.#dueAt, REAL_TIME.clock.now() + Math.max(ms, GAP_MS))
      }
    }
    const asker: Asker = { everyMs, inquire: () => ({ questions: questions(), answered, failed: due }) }
    return this.add(asker)
  }

  async #run(): Promise<void> {
    const { closing } = this.#database.calls
    const { clock } = REAL_TIME
    this.#isRunning = true
    for (let sentAt = clock.now(); this.#askers.size > 0 && !closing.aborted;) {
      this.#everyMs = ROUND_MS
      for (const { everyMs } of this.#askers.keys()) this.#everyMs = Math.min(this.#everyMs, everyMs())
      if (await this.#wakeup.rest(closing, Math.min(sentAt + this.#everyMs, this.#dueAt) - clock.now())) continue
      sentAt = clock.now()
      this.#dueAt = Number.POSITIVE_INFINITY
      const askers = [...this.#askers].filter(([{ everyMs }, last]) => sentAt - last > everyMs() * EARLY)
      for (const [asker] of askers) this.#askers.set(asker, sentAt)
      await this.#askAll(askers.map(([asker]) => asker.inquire(sentAt)))
    }
    this.#isRunning = false
  }

  async #askAll(all: readonly Inquiry[]): Promise<void> {
    const searches = all.filter((inquiry) => inquiry.questions.length > 0 && !renews(inquiry))
    if (searches.length === 0) return this.ask(all)
    if (this.#slowAt - this.#slowSince < SLOW_ROUNDS * ROUND_MS) return this.ask([...all, this.#effort])
    await this.ask(all.filter(renews))
    await this.ask([...searches, this.#effort])
  }

  /** Makes a poll with these inquiries alone. */
  async ask(inquiries: readonly Inquiry[], timeout: Millis = ANSWER_MS): Promise<void> {
    const database = this.#database
    const all = inquiries.flatMap(({ questions }) => questions)
    if (all.length === 0) return
    const statement = inquiries.some(({ isDurable }) => isDurable === true) ? DURABLE : HINTS
    const columns = [0, 1, 2].map((at) => numbersArray(all.map(({ numbers }) => numbers?.[at])))
    const values = [all.map(({ kind }) => kind), all.map(({ name = '' }) => name), ...columns]
    const rows = await database.calls
      .run({ timeout }, (signal) => database.attempt<Answer>(statement, values, signal))
      .catch(() => undefined)
    const answers = all.map(() => Number.POSITIVE_INFINITY)
    const notes = all.map((): string | null => null)
    for (const { question, answer, note } of rows ?? []) {
      answers[question - 1] = answer
      notes[question - 1] = note
    }
    for (const inquiry of inquiries) {
      if (rows === undefined) inquiry.failed?.()
      else inquiry.answered(answers.splice(0, inquiry.questions.length), notes.splice(0, inquiry.questions.length))
    }
  }
}

function renews({ questions }: Inquiry): boolean {
  return questions.some(({ kind }) => RENEWING.has(kind))
}
