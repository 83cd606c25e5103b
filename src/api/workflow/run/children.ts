/** Serves the calls of a run that concern other runs: starts and stops children, and sends signals. */

import type { Millis, WallMillis } from '../../../base/time.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { GRACE_MS, STARTED_KEEP_MS } from '../definition/limits.ts'
import { stopChild } from '../history/changes.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded, NONE, type Parent } from '../history/head.ts'
import { type LabelChange, relabelled } from '../history/labels.ts'
import type { Start } from '../history/mail.ts'
import { type NewRecord, RULES_0_6 } from '../history/record.ts'
import type { RunLog } from '../history/run-log.ts'
import { derived } from '../history/values.ts'
import type { Call, ChildStart, Message } from '../replay/call.ts'
import type { Cancellation } from '../replay/scope.ts'
import { checked } from './checked.ts'
import type { RunHost } from './host.ts'

/** The longest pause between two looks at a cancelled child that has not ended. */
const LOOK_MS: Millis = 3_600_000
const NEVER = Number.POSITIVE_INFINITY

export interface ChildPorts {
  readonly host: RunHost
  readonly log: RunLog
  readonly head: Head
  /** The run's labels, with the changes that its code has just made. */
  readonly labels: () => Head['labels']
  change(plan: (draft: Draft) => void): Promise<void>
  /** Counts a call as busy until this work has ended. */
  during(call: Call, work: Promise<unknown>): void
  giveUp(call: Call): Promise<void>
}

export class Children {
  readonly #ports: ChildPorts

  constructor(ports: ChildPorts) {
    this.#ports = ports
  }

  /** Whether the run must serve this call before its end, although the code need not await it. */
  isOwed({ child, message, key }: Call): boolean {
    if (message === undefined) return child?.isDetached === true
    return !this.#ports.log.history.has({ type: 'sent', call: key })
  }

  /** Whether a busy call only stores the start of its child. The run can begin to wait in the same commit. */
  onlyStarts({ child }: Call, stop: Cancellation | undefined): boolean {
    return child?.isDetached === false && stop === undefined && this.#ports.host.runsOf(child.definition).programs > 0
  }

  /** Returns when the call needs attention again. */
  serve(call: Call, stop: Cancellation | undefined, now: WallMillis): WallMillis {
    const ports = this.#ports
    const { history } = ports.log
    const { child, message, key } = call
    const spawn = history.children.get(key)
    if (call.isBusy) return NEVER
    if (message !== undefined && this.isOwed(call)) ports.during(call, this.#send(call, message))
    else if (spawn === undefined && stop !== undefined) ports.during(call, ports.giveUp(call))
    else if (child === undefined) return NEVER
    else if (spawn === undefined) ports.during(call, this.#spawn(call, child, this.#startOf(call, child)))
    else if (stop === undefined) return NEVER
    else if (!history.has({ type: 'cancelChild', call: key }))
      ports.during(
        call,
        ports.change((draft) => stopChild(draft, spawn, false, ports.host.store.values)),
      )
    else return this.#awaitStop(call, child, now - stop.at, now)
    return NEVER
  }

  #send({ key, name, source }: Call, { workflow, id, value }: Message): Promise<void> {
    const signal = { name, value, number: derived(source, key) }
    const mail = { type: 'signal', signal, parent: this.#parentOf(key), isUnchecked: true } as const
    return this.#ports.change((draft) => draft.addWith({ type: 'sent', call: key }, { workflow, key: id, mail }, value))
  }

  async #spawn({ key, name }: Call, child: ChildStart, start: Start): Promise<void> {
    const { host, log } = this.#ports
    const { id, isDetached } = child
    const value = host.store.values.encode(isDetached ? id : { workflow: name, id }, 'a child')
    const record: NewRecord = isDetached
      ? { type: 'done', call: key, attempt: 0, value }
      : { type: 'spawn', call: key, child: value }
    const mail = { ...start, isUnchecked: true }
    const { history } = log
    await this.#ports.change((draft) => draft.addWith(record, { workflow: name, key: id, mail }, child.input))
    if (history.has(record) && host.runsOf(child.definition).programs === 0) await this.#store(child, start)
  }

  /** Stores a child whose message no program takes, so that people can list and kill it. The message reports a refusal. */
  async #store(child: ChildStart, given: Start): Promise<void> {
    const runs = this.#ports.host.runsOf(child.definition)
    await checked(child.definition, given, runs.store.values)
      .then((start) => runs.send(child.id, start, NO_OPTIONS))
      .catch(() => {})
  }

  /** The nonce follows from the call, so the child has the same idempotency keys if a restore repeats its start. */
  #startOf({ key, source }: Call, { input, labels: own = NONE, isDetached, isAdopted, priority }: ChildStart): Start {
    const { trace } = this.#ports.head
    const nonce = derived(source, key)
    const passed = this.#ports.log.history.rules >= RULES_0_6 ? this.#ports.labels() : NONE
    const inherited = passed.flatMap(({ name }) => (new Map(own).has(name) ? [] : name)).join('=')
    const labels = relabelled(passed, own, inherited).map(({ name, value }): LabelChange => [name, value])
    const parent = isDetached ? undefined : this.#parentOf(key)
    return { type: 'start', input, labels, priority, inherited, isAdopted, parent, trace, keep: STARTED_KEEP_MS, nonce }
  }

  #parentOf(call: string): Parent {
    const { log, head } = this.#ports
    return { workflow: log.workflow, id: log.id, nonce: head.nonce, call }
  }

  #awaitStop(call: Call, child: ChildStart, waitedMs: Millis, now: WallMillis): WallMillis {
    const isUrgent = child.isNamed || this.#ports.host.runsOf(child.definition).programs === 0
    const lookAt = call.until || (isUrgent ? now : now - waitedMs + GRACE_MS)
    if (lookAt > now) return lookAt
    call.until = now + Math.min(LOOK_MS, Math.max(GRACE_MS, waitedMs))
    this.#ports.during(call, this.#look(call, child, waitedMs >= GRACE_MS))
    return NEVER
  }

  /** Gives up a cancelled child that will not end: it belongs to another parent, or no program executes it. */
  async #look(call: Call, child: ChildStart, isOverdue: boolean): Promise<void> {
    const { nonce } = this.#ports.head
    const runs = this.#ports.host.runsOf(child.definition)
    const isAlone = runs.programs === 0
    if (isAlone) {
      // A program that comes later must not begin a step of the child.
      await this.#store(child, this.#startOf(call, child))
      await runs.send(child.id, { type: 'cancel', number: 0, by: nonce }, NO_OPTIONS).catch(() => {})
    }
    const { head } = (await runs.store.readHead(child.id, NO_OPTIONS).catch(() => undefined)) ?? {}
    const isOfOther = head !== undefined && head.parent?.nonce !== nonce
    const hasReported = head !== undefined && !isOfOther && hasEnded(head)
    const isHalted = (isAlone && !hasReported) || head?.state === 'paused'
    // A race waits for the undoing of a child that has begun, unless its own run is cancelled.
    const { path } = call.scope
    const isAwaited = Boolean(head?.version) && path.some(({ isLoser }) => isLoser) && path.at(-1)?.own === undefined
    if (isOfOther || (isOverdue && isHalted && !isAwaited)) await this.#ports.giveUp(call)
  }
}
