/** The rules of new runs. They pause a run whose code opens a wait from which an older one could steal the signal. */

import { TroupeError } from '../../../base/error.ts'
import { callTitle, KEPT_INPUT, recordsOf } from '../history/record.ts'
import type { Call, Executor, Unread } from './call.ts'
import { isRace, Losers, openOf, type Wait, wins } from './losers.ts'
import type { Signal } from './rules.ts'
import type { Scope } from './scope.ts'

export class Rivals extends Losers {
  /** The waits for signals that this activation has opened. */
  readonly #opened = new Set<Call>()
  /** The time of the run at its latest pause. */
  readonly #pausedAt =
    recordsOf(this.ports.history.records, 'mark').findLast(({ call }) => call !== KEPT_INPUT.call)?.at ?? 0
  /** The signals that a loser took before that pause. Mended code gets them after it, so that it fits the history. */
  readonly #stolen: Unread[] = []

  override promiseOf(call: Call, executor: Executor): Promise<unknown> {
    if (call.kind === 'signal') this.#opened.add(call)
    this.#offerStolen()
    return super.promiseOf(call, executor)
  }

  override used(call: Call): void {
    this.#offerStolen()
    super.used(call)
  }

  override takerOf(signal: Signal, value: unknown, waiting: readonly Call[]): Call | undefined {
    const { calls, history, now } = this.ports
    if (now() >= this.#pausedAt || !history.takers.has(signal.id) || this.recordedTaker(signal, waiting))
      return super.takerOf(signal, value, waiting)
    this.#stolen.push(calls.inbox.take(signal.name) as Unread)
    return undefined
  }

  endActivation(): void {
    this.made.length = 0
    if (this.ports.now() >= this.#pausedAt) this.#offerStolen()
    if (this.#opened.size === 0) return
    const asked = new Map<string, Set<Scope>>()
    for (const { name, scope } of this.#opened) asked.set(name, (asked.get(name) ?? new Set<Scope>()).add(scope))
    for (const [name, scopes] of asked) {
      const older = this.ports.calls.inbox.waiting(name).filter((it) => scopes.has(it.scope) && !this.#opened.has(it))
      const rival = older.find((wait) => this.#hasListener(wait as Wait))
      if (rival !== undefined) this.#pause(rival)
    }
    this.#opened.clear()
  }

  protected recordedTaker({ id }: Signal, waiting: readonly Call[]): Call | undefined {
    return this.ports.history.takers.get(id)?.flatMap((key) => waiting.find((call) => call.key === key) ?? [])[0]
  }

  #offerStolen(): void {
    while (this.#stolen.length > 0) this.ports.calls.inbox.put(this.#stolen.pop() as Unread)
  }

  /** Asking a race whether it is open ends it. That does no harm, because the run then pauses. */
  #hasListener(wait: Wait): boolean {
    for (const combinator of openOf(wait) ?? []) {
      if (!isRace(combinator) || wins(combinator, new Promise(() => {}))) return true
      this.settle(combinator)
    }
    return wait.promise.listeners > 0
  }

  #pause({ key }: Call): void {
    const message = `the code waits for a signal again, while its earlier ${callTitle(key)} still has a listener and would take it: use \`run.race\`, or a \`run.scope\` for each branch that waits on purpose`
    this.ports.owe({ type: 'mark', call: key, at: this.ports.now() })
    this.ports.pause(new TroupeError('DIVERGED', message))
  }
}
