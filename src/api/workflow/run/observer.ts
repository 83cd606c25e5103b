/** Makes the spans, metrics and warnings of a workflow's runs. All spans of a run belong to the trace of its start. */

import type { Millis } from '../../../base/time.ts'
import { readTraceparent } from '../../../telemetry/span.ts'
import type { SpanAttributes } from '../../../telemetry/trace/attribute.ts'
import type { Span } from '../../../telemetry/trace/span.ts'
import { decodeFailure } from '../../message/failure-record.ts'
import type { MessageParts } from '../../message/parts.ts'
import { type Head, hasEnded } from '../history/head.ts'
import type { RunStore } from '../history/store.ts'
import type { StepAttempt } from './attempt.ts'

/** A deploy may pause all runs at once. So each kind of warning comes once in this time, and lists show the others. */
const QUIET_MS: Millis = 10_000

export type RunWarning =
  'RUN_LONG' | 'RUN_PAUSED' | 'RUN_STUCK' | 'RUN_INTERRUPTED' | 'PROMISE_FORGOTTEN' | 'SIGNAL_UNREAD' | 'UNDO_FAILED'

export class RunObserver {
  readonly #store: RunStore
  readonly #parts: MessageParts
  readonly #warnedAt = new Map<RunWarning, Millis>()

  constructor(store: RunStore, parts: MessageParts) {
    this.#store = store
    this.#parts = parts
  }

  /** Runs an attempt, and resolves as it does. */
  async attempt(id: string, head: Head, attempt: StepAttempt): Promise<boolean> {
    const { clock, tracer, handlers, activity } = this.#parts
    const { kind, name } = attempt.call
    const began = clock.now()
    const attributes = { 'troupe.run.id': id, 'troupe.step.attempt': attempt.number }
    const span = this.#begin(head, `${kind} ${this.#store.workflow}/${name}`, attributes, began)
    try {
      const isRecorded = await (span === undefined || tracer === undefined
        ? attempt.run()
        : tracer.run({ ...span.context, steps: 0 }, () => attempt.run()))
      if (isRecorded && activity !== undefined) activity.counts[attempt.failure === undefined ? 'steps' : 'failures']++
      return isRecorded
    } finally {
      span?.end(attempt.failure?.error)
      handlers?.ended('workflow', this.#store.workflow, clock.now() - began, attempt.failure !== undefined)
    }
  }

  /** Called when this program has seen a run change its state. */
  changed(id: string, head: Head): void {
    const { clock, handlers, activity, log } = this.#parts
    const { workflow } = this.#store
    const { state, startedAt, changedAt } = head
    if (state === 'queued' || state === 'running' || state === 'waiting') return
    handlers?.reached(workflow, state)
    const error = decodeFailure(head.error)
    if (!hasEnded(head)) {
      // A divergence is in Troupe's own words, up to the error that the code throws.
      const isOwn = state === 'paused' && error?.code === 'DIVERGED' && log?.showsErrors === false
      const thrown = Object.assign(new Error(), { stack: '' }, error)
      const why = isOwn ? thrown.message.replace(/ throws ".*/s, ' throws an error') : log?.describe(thrown)
      this.warn(id, state === 'paused' ? 'RUN_PAUSED' : 'RUN_STUCK', `it is ${state}: ${why}`)
    } else {
      if (activity !== undefined) activity.counts.runs++
      const unread = head.unread.map(([name, count]) => `${count} of '${name}'`).join(', ')
      if (unread !== '') this.warn(id, 'SIGNAL_UNREAD', `it is ${state}, and its history has unread signals: ${unread}`)
      const attributes = { 'troupe.run.id': id, 'troupe.run.state': state }
      const type = error && Object.assign(new Error(), { name: error.code ?? error.name })
      this.#begin(head, `run ${workflow}`, attributes, clock.now() - (changedAt - startedAt))?.end(type)
    }
  }

  warn(id: string, code: RunWarning, message: string): void {
    const { clock, log } = this.#parts
    const now = clock.now()
    if (now < (this.#warnedAt.get(code) ?? Number.NEGATIVE_INFINITY) + QUIET_MS) return
    this.#warnedAt.set(code, now)
    log?.add({
      level: 'warn',
      module: `workflow:${this.#store.workflow}`,
      code,
      message: `${this.#store.nameOf(id)}: ${message}`,
    })
  }

  #begin({ trace }: Head, name: string, attributes: SpanAttributes, began: Millis): Span | undefined {
    const { tracer } = this.#parts
    const context = trace === '' ? undefined : readTraceparent(trace)
    const parent = context && { ...context, steps: 0 }
    if (parent === undefined || tracer?.isOn !== true || !tracer.mayGrow(parent)) return undefined
    return tracer.begin({ name, kind: 'internal', attributes }, parent, began)
  }
}
