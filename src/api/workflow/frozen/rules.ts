/**
 * The rules of versions 0.3.0 to 0.5.0, which serve only the runs that these versions have begun. Do not change this
 * folder: a stored run must replay as it was executed, with the faults of its version.
 */

import { type HistoryRecord, isOutcome } from '../history/record.ts'
import type { Call, Executor } from '../replay/call.ts'
import type { FrozenRules, RulePorts, Rules, Signal } from '../replay/rules.ts'
import { Awaitable, type FrozenCall, type Releases } from './awaitable.ts'
import { HeldSignals } from './held.ts'
import { Races } from './races.ts'
import { Rules050 } from './replacing.ts'

export function frozenRules(version: number, ports: RulePorts): Rules {
  if (version === 5) return new Rules050(ports)
  return version === 3 ? new Rules030(ports) : new Rules040(ports)
}

/**
 * A wait that has lost a race takes no signal, also if it has lost through its `then`. The latest activation of the code gets a
 * signal first. A wait ends only with its own record.
 */
class Rules030 implements Rules, FrozenRules {
  readonly frozen: FrozenRules = this
  readonly signals: HeldSignals
  /** The calls of this activation. */
  made: FrozenCall[] = []
  protected readonly ports: RulePorts
  readonly #releases: Releases = new WeakMap()

  constructor(ports: RulePorts) {
    this.ports = ports
    this.signals = new HeldSignals(ports.calls.inbox)
  }

  get beginsLate(): boolean {
    return false
  }

  get held(): string[] {
    return [...this.signals.counts].flatMap(([name, count]) => Array<string>(count).fill(name))
  }

  get doubtful(): readonly Signal[] {
    return this.signals.doubtful
  }

  doubt(signal: Signal): void {
    this.signals.doubt(signal)
  }

  promiseOf(call: Call, executor: Executor): Promise<unknown> {
    const combined = (onValue: object, onError: object): void => this.combined(call as FrozenCall, onValue, onError)
    this.made.push(call as FrozenCall)
    const source = { releases: this.#releases, combined }
    return new Awaitable(executor).watch(source, (isAwaited) => this.awaits(call, isAwaited))
  }

  awaits(call: Call, isAwaited: boolean): void {
    if (isAwaited) this.ports.calls.reopen(call)
    else this.ports.calls.setAside(call, false)
  }

  takerOf(_signal: Signal, _value: unknown, waiting: readonly Call[]): Call | undefined {
    const latest = waiting.at(-1)?.activation
    return waiting.find(({ activation }) => activation === latest)
  }

  endActivation(_record: HistoryRecord, _isOver: boolean): void {
    this.made = []
  }

  endsBefore(_due: Call, _record: HistoryRecord, _position: number): boolean {
    return false
  }

  revive(): boolean {
    return false
  }

  protected combined(_call: FrozenCall, _onValue: object, _onError: object): void {}
}

/** Infers further losers (see `races.ts`), and ends a wait at its deadline, except among the records of 0.3.0. */
class Rules040 extends Rules030 {
  #races: Races | undefined
  /** How many records the history had when version 0.3.0 last executed the run. */
  readonly #formerLength = this.ports.history.records.findLastIndex((each) => each.isFormer && isOutcome(each)) + 1

  override get beginsLate(): boolean {
    return this.ports.history.records[0]?.isFormer === false
  }

  answered(call: Call): void {
    this.#races?.answered(call as FrozenCall, call.taken)
  }

  override endActivation(record: HistoryRecord, isOver: boolean): void {
    this.#races?.endActivation(isOver, record.isFormer)
    super.endActivation(record, isOver)
  }

  override endsBefore(due: Call, record: HistoryRecord, position: number): boolean {
    if (record.isFormer) return false
    return (
      position >= this.#formerLength || this.ports.history.find({ type: 'done', call: due.key })?.isFormer === false
    )
  }

  override revive(): boolean {
    return this.#races?.revive() === true
  }

  protected override combined(call: FrozenCall, onValue: object, onError: object): void {
    const { open, inbox } = this.ports.calls
    this.#races ??= new Races({
      open,
      inbox,
      held: this.signals,
      made: () => this.made,
      awaits: (each, isAwaited) => this.awaits(each, isAwaited),
    })
    this.#races.combined(call, onValue, onError)
  }
}
