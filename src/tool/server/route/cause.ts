/** A cause is what failed messages have in common: their reason, and their last error without ids, names, numbers and addresses. */

import type { FailureRecord } from '../../../api/message/failure-record.ts'
import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { defined } from '../../../base/argument.ts'
import { hashText } from '../../../base/binary/hash.ts'
import type { CauseItem } from '../schema/answer/queues.ts'
import { kindOf } from '../schema/message.ts'

const WORD = /(?:(?<= )::)?[\p{L}\d_@+-]+(?:[.:]+[\p{L}\d_@+-]+)*/gu
/** Quotes usually hold data. They do not if they are a part of JSON, or name a part of the code or the schema. */
const QUOTED =
  /(?<=^|[ (=])(?<!(?:reading|setting|property|function|module|type|relation|table|column|constraint|[{[,:]) )(["'`])(?:(?!\1).){1,200}\1(?=$|[ ),.;]|: )/u
const PART = new RegExp(`${QUOTED.source}|${WORD.source}`, 'gu')
const PART_OR_GAP = new RegExp(`…|${PART.source}`, 'gu')
/** Matches words such as `status:503`, `HTTP_503` and SMTP's `550-5.1.1`. */
const STATUS_WORD = /^(?:(?:(?:http|status|code)[_:-]?)+\d{3}|\d{3}-\d\.[\d.]+)$/i
/** After these texts, any three digits are a status code. */
const LABEL = /(?:https?(?:\/[\d.]+)?|smtp|status|code)\W{1,3}$/i
/** The codes with which HTTP and SMTP fail. They can be ids too, so they need one of the hints below. */
const FAILURE = /^(?:30[1-8]|4[0-2]\d|431|45[0-5]|499|5[0-3]\d|55[0-6])$/
const HINT_BEFORE =
  /(?:^|error|respon[ds]\w*|returned|answered|replied|said|gave|received|got|failed|with|unexpected|upstream|api|[-=]>|\/\S*[: ] ?|(?<!\w)[([])\W{0,3}$/i
/** Matches the phrase after a code, as in `order 7: 503 Try Later`. */
const PHRASE = /^ \(?(?:[A-Z][a-z]|\d\.\d\.\d)/
const UNIT = /^ ?(?:ms|s|bytes|rows|items|errors|characters)\b/

/** Names the cause of a message by a hash, which tells nothing of the error's text. */
export function causeOf({ death, lastError }: InspectedQueueMessage): string {
  const text =
    lastError === undefined
      ? ''
      : `${kindOf(lastError)}\n${patternOf(textOf(lastError, lastError.causeCode === undefined))}`
  return [1, 2].map((seed) => (hashText(`${death}\n${text}`, seed) >>> 0).toString(36)).join('-')
}

/** Counts messages by their cause. */
export class Causes {
  readonly #items = new Map<string, CauseItem>()
  readonly #payloads: boolean

  constructor(payloads: boolean) {
    this.#payloads = payloads
  }

  /** The most frequent cause comes first. */
  get items(): readonly CauseItem[] {
    return [...this.#items.values()].sort((one, other) => other.count - one.count)
  }

  add(message: InspectedQueueMessage): void {
    const { death, lastError, diedAt } = message
    if (death === undefined && lastError === undefined) return
    const cause = causeOf(message)
    const known = this.#items.get(cause)
    const text = this.#payloads && lastError ? textOf(lastError, true) : undefined
    this.#items.set(cause, {
      cause,
      count: (known?.count ?? 0) + 1,
      ...defined({
        death,
        errorKind: lastError && kindOf(lastError),
        message: text && commonOf(text, known?.message),
        lastDiedAt: diedAt && Math.max(diedAt, known?.lastDiedAt ?? 0),
      }),
    })
  }
}

/** The message of an error, and that of its innermost cause: `fetch failed` alone says nothing. */
function textOf({ message, causes }: FailureRecord, hasInner: boolean): string {
  const inner = hasInner && Array.isArray(causes) ? causes.at(-1) : undefined
  return inner === undefined ? String(message) : `${message}, caused by ${inner}`
}

function patternOf(text: string): string {
  return text.replace(PART, (part, quote: string | undefined, at: number) =>
    quote !== undefined || (/[\d@]/.test(part) && !isStatus(part, text, at)) ? '…' : part,
  )
}

function isStatus(word: string, text: string, at: number): boolean {
  if (!/^\d{3}$/.test(word)) return STATUS_WORD.test(word)
  const [before, after] = [text.slice(Math.max(0, at - 64), at), text.slice(at + word.length)]
  if (/[/#]$/.test(before) || UNIT.test(after)) return false
  if (LABEL.test(before)) return true
  return FAILURE.test(word) && (HINT_BEFORE.test(before) || (/\W $/.test(before) && PHRASE.test(after)))
}

/** Keeps the words that two messages of one cause share. */
function commonOf(text: string, other = text): string {
  if (text === other) return text
  const words = other.match(PART_OR_GAP) ?? []
  let at = 0
  return text.replace(PART_OR_GAP, (word) => (word === words[at++] ? word : '…'))
}
