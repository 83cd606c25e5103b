/** The messages between a program and the thread of a handler. */

import { failureRecord } from '../../api/message/failure-record.ts'
import { slowDownOf } from '../../api/message/slow-down.ts'
import type { Duration } from '../../base/duration.ts'
import { codecForErrors, ValueCodec } from '../../base/value/codec.ts'
import { LossCheck } from '../../base/value/loss-check.ts'

export interface HandlerThreadData {
  /** The URL of the module that exports the handler. */
  readonly troupeHandler: string
}

/** The end of a call. */
export interface Outcome {
  readonly bytes: Uint8Array
  readonly thrown?: { readonly stack: string | undefined }
}

export interface Job {
  readonly troupe: 'job'
  readonly message: Uint8Array
  readonly values: 'json' | undefined
  readonly dueAt: number | undefined
  /** The idempotency key of any effect. Only its last part differs for the others. */
  readonly key: string
}

export interface ContextCall {
  readonly troupe: 'call'
  readonly id: number
  readonly method: 'progress' | 'children' | 'childOutcomes'
  readonly value: Uint8Array | undefined
}

/** The field `troupe` tells these messages from those that Node or the application post. */
export type ToThread =
  | Job
  | { readonly troupe: 'answer'; readonly id: number; readonly outcome: Outcome }
  | { readonly troupe: 'abort'; readonly outcome: Outcome }

export type FromThread =
  | ContextCall
  | {
      readonly troupe: 'result'
      readonly outcome: Outcome
      readonly options: { readonly retention?: Duration } | undefined
    }
  | { readonly troupe: 'end'; readonly outcome: Outcome }

/** Copies values by Troupe's rules, because `postMessage` would drop their hidden content in silence. */
export class Exchange {
  readonly #losses = new LossCheck((message) => process.emitWarning(message, { code: 'CONTENT_DROPPED' }))
  readonly values: ValueCodec = new ValueCodec(undefined, 2 ** 30, { losses: this.#losses })
  readonly #errors = codecForErrors(this.values)
  /** In a thread, the present job, whose rules apply to results. */
  job: Pick<Job, 'values'> | undefined

  async outcomeOf(call: () => unknown): Promise<Outcome> {
    try {
      return this.returned(await call())
    } catch (error) {
      return this.thrown(error)
    }
  }

  returned(value: unknown): Outcome {
    try {
      return { bytes: this.values.for(this.job).encode(value) }
    } catch (error) {
      return this.thrown(error)
    }
  }

  thrown(error: unknown): Outcome {
    const { name, message, code, stack } = failureRecord(error)
    try {
      return { bytes: this.#errors.encode(error), thrown: { stack } }
    } catch {
      const plain = Object.assign(new Error(message), { name, code }, slowDownOf(error))
      return { bytes: this.#errors.encode(plain), thrown: { stack } }
    }
  }

  /** Returns the value or the error of an outcome. */
  read({ bytes, thrown }: Outcome): unknown {
    if (thrown === undefined) return this.values.decode(bytes)
    const error = this.#errors.decode(bytes)
    return thrown.stack === undefined ? error : Object.assign(Object(error), thrown)
  }

  unwrap(outcome: Outcome): unknown {
    if (outcome.thrown !== undefined) throw this.read(outcome)
    return this.read(outcome)
  }
}
