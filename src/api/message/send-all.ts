/** Sends any number of messages or records in order, and as many at a time as a driver accepts. */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import { MANY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import { UNKNOWABLE_OPERATION } from '../../contract/convention/known-outcome.ts'
import type { HeldLine } from '../data/map/write-queue.ts'
import { bytesOf } from '../data/schema.ts'

/** How many messages are validated together before the first of them is sent, unless they are large. */
const CHECKED_AT_ONCE = 1024
/** The most messages and bytes that are under way at once, a small part of what a driver accepts. */
const MESSAGES_LIMIT = 2048
const BYTES_LIMIT = 16 * 1024 * 1024

export interface SendAllPorts<Input, Message, Answer> {
  /** Checks and encodes the value of a message. */
  readonly prepare: (value: Input) => Message | Promise<Message>
  /** Waits for an asynchronous schema or for earlier calls, within the time of the call. */
  readonly wait: <Result>(promised: Promise<Result>, what: string) => Promise<Result>
  /** The place of the call among those with its key; undefined if their order does not matter. */
  readonly held?: HeldLine | undefined
  readonly send: (message: Message) => Promise<Answer>
  readonly words: Words<Answer>
}

/** Words for the error that says which values were sent before one failed. */
export interface Words<Answer> {
  readonly noun: string
  readonly verb: string
  /** The participle for the error message, such as `sent`. The list in the error's `details` has this name, too. */
  readonly participle: string
  /** The property of each sent value's answer that this list contains, such as `offset`. */
  readonly item: keyof Answer & string
}

/** Sends all values. After the first failure it sends nothing more, and waits for what is under way. */
export async function sendAll<Input, Message extends { readonly payload: Uint8Array }, Answer>(
  values: readonly Input[],
  { prepare, wait, held, send, words }: SendAllPorts<Input, Message, Answer>,
): Promise<readonly Answer[]> {
  const sent: (Answer | undefined)[] = []
  const underWay: Promise<void>[] = []
  const failures: unknown[] = []
  let settled = 0
  let bytes = 0
  const begin = async (message: Message, at: number): Promise<void> => {
    const { length } = message.payload
    bytes += length
    try {
      sent[at] = await send(message)
    } catch (error) {
      failures.push(error)
    }
    bytes -= length
  }
  let checkedBytes = 0
  const check = async (value: Input): Promise<Message> => {
    const message = prepare(value)
    checkedBytes += bytesOf(message, value)
    return message instanceof Promise ? wait(message, 'the schema') : message
  }
  for (let next = 0; next < values.length && failures.length === 0; checkedBytes = 0) {
    const some: Promise<Message>[] = []
    while (next < values.length && some.length < CHECKED_AT_ONCE && checkedBytes < MANY_LIMIT_BYTES)
      some.push(check(values[next++] as Input))
    const checked = Promise.all(some)
    const earlier = held?.earlier && wait(held.earlier, 'an earlier call for this key')
    const [messages = []] = await Promise.all([checked, earlier]).catch((error: unknown) => {
      failures.push(error)
      return []
    })
    for (const message of messages) {
      while (underWay.length - settled >= MESSAGES_LIMIT || (bytes >= BYTES_LIMIT && settled < underWay.length)) {
        await underWay[settled++]
      }
      if (failures.length > 0) break
      const sending = begin(message, underWay.length)
      underWay.push(sending)
      // Wait for a large message, because it is uploaded first, and later ones would overtake it meanwhile.
      if (message.payload.length > VALUE_LIMIT_BYTES) await sending
    }
  }
  held?.leave()
  await Promise.all(underWay)
  // An abort ends calls that were under way with `OUTCOME_UNKNOWN`, and the others with its reason.
  const isUnknown = (error: unknown): boolean => isTroupeError(error) && error.outcome === 'unknown'
  if (failures.length > 0) throw failureOf(failures.find(isUnknown) ?? failures[0], sent, words)
  return sent.filter((each) => each !== undefined)
}

/** The error that names the sent values. After the first error alone, the caller might send all values again. */
function failureOf<Answer>(
  error: unknown,
  sent: readonly (Answer | undefined)[],
  { noun, verb, participle, item }: Words<Answer>,
): unknown {
  const items = Array.from(sent, (each) => each?.[item])
  const count = items.filter((each) => each !== undefined).length
  if (count === 0) return error
  const { why, details } = isTroupeError(error)
    ? { why: `${error.code}: ${error.message}`, details: error.details }
    : { why: String(error), details: {} }
  return new TroupeError(
    'OUTCOME_UNKNOWN',
    `only ${count} ${noun} were ${participle}, because one failed (${why}): ${verb} again only the values at whose index \`details.${participle}\` has undefined`,
    { details: { operationId: UNKNOWABLE_OPERATION, ...details, [participle]: items }, cause: error },
  )
}
