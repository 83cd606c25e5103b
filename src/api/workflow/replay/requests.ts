/** The handlers of a run's updates and queries. */

import { invalidArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { type StandardSchema, validate } from '../../data/schema.ts'
import { isPromise } from '../../data/waiting.ts'
import { handlerFailure } from '../../message/failure-record.ts'
import type { End } from '../history/changes.ts'
import type { NewRecord } from '../history/record.ts'
import { hasCode, type RunValues } from '../history/values.ts'

export type RequestKind = 'update' | 'query'

export interface Handler {
  readonly input: StandardSchema | undefined
  readonly answer: (input: never) => unknown
  readonly validate: ((input: never) => unknown) | undefined
}

export interface RequestPorts {
  readonly values: RunValues
  /** The name of the run in messages. */
  readonly name: string
  /** Calls code that must not use its run. */
  read<Result>(look: () => Result): Result
  answered(answer: NewRecord<'answer'>, thrown: unknown): void
}

export class Requests {
  unanswered = 0
  readonly #ports: RequestPorts
  readonly #handlers = new Map<string, Handler>()

  constructor(ports: RequestPorts) {
    this.#ports = ports
  }

  set(kind: RequestKind, name: string, handler: Handler): void {
    this.#handlers.set(`${kind} '${name}'`, handler)
  }

  /** Returns the answer to a query, or the input that an update stores. Either may be an error of the application. */
  consider(kind: RequestKind, name: string, given: Uint8Array): End {
    const { values } = this.#ports
    const title = `${kind} '${name}'`
    const handler = this.#handlers.get(title)
    if (handler === undefined) throw this.#unhandled(title)
    const what = `the input of ${title}`
    const sent = values.convert(values.decode(given))
    const input = handler.input ? synchronous(validate(handler.input, sent, what), `the schema for ${what}`) : sent
    const look = (): Uint8Array => {
      if (kind === 'query')
        return values.encode(
          synchronous(handler.answer(input as never), `the handler of ${title}`),
          `the answer to ${title}`,
        )
      const stored = values.for(undefined).encode(input, what)
      if (synchronous(handler.validate?.(input as never), `the validator of ${title}`) === false)
        throw new TroupeError('VALIDATION', `the validator of ${title} has returned false: change the input`)
      return stored
    }
    try {
      return { state: 'completed', value: this.#ports.read(look) }
    } catch (error) {
      return { state: 'failed', value: values.encodeError(error) }
    }
  }

  handles(update: string): boolean {
    return this.#handlers.has(`update '${update}'`)
  }

  /** Accepts or refuses the update that has come with the start. */
  verdictOn({ name, id, value }: NewRecord<'offer'>): NewRecord<'update' | 'answer'> {
    const update = { type: 'update', name, id, value } as const
    try {
      const end = this.consider('update', name, value)
      return end.state === 'completed' ? { ...update, value: end.value } : answerRecord(update, end)
    } catch (error) {
      return answerRecord(update, { state: 'failed', value: this.#ports.values.encodeError(error) })
    }
  }

  /** Gives a stored update to its handler. Returns false if the code has none. */
  take(update: NewRecord<'update'>): boolean {
    const handler = this.#handlers.get(`update '${update.name}'`)
    if (handler !== undefined) void this.#answer(update, handler)
    return handler !== undefined
  }

  async #answer(update: NewRecord<'update'>, { answer }: Handler): Promise<void> {
    const { values } = this.#ports
    let end: End & { readonly error?: unknown }
    this.unanswered++
    try {
      const result = await answer(values.decode(update.value) as never)
      end = { state: 'completed', value: values.encode(result, `the answer to update '${update.name}'`) }
    } catch (error) {
      // Its code would say that the update was refused, or can be sent again.
      const isOfTroupe = hasCode(error) && !hasCode(error, 'CANCELLED')
      const thrown = isOfTroupe ? handlerFailure(`update '${update.name}' of ${this.#ports.name}`, error) : error
      end = { state: 'failed', value: values.encodeError(thrown), error }
    }
    this.unanswered--
    this.#ports.answered(answerRecord(update, end), end.error)
  }

  #unhandled(title: string): TroupeError {
    const known = [...this.#handlers.keys()].slice(0, 20).join(', ')
    const message = `${this.#ports.name} has no handler for ${title}${known && `, only for ${known}`}: call \`run.handle\` before the first \`await\``
    return new TroupeError('CONFLICT', message)
  }
}

export function answerRecord({ name, id }: NewRecord<'update' | 'answer'>, { state, value }: End): NewRecord<'answer'> {
  return { type: 'answer', name, id, value, isError: state !== 'completed' }
}

/** The answer to an update whose history has ended before its handler. */
export function noAnswer(name: string, values: RunValues): End {
  const message = `the history of the run has ended before the handler of update '${name}': let the code wait until \`run.unanswered()\` is 0`
  return { state: 'failed', value: values.encodeBriefly(new TroupeError('ABORTED', message)) }
}

/** Refuses the result of an asynchronous function, whose timing a replay could not repeat. */
export function synchronous<Result>(result: Result, what: string): Result {
  if (!isPromise(result)) return result
  result.then(undefined, () => {})
  throw invalidArgument(`${what} is asynchronous: use a synchronous one`)
}
