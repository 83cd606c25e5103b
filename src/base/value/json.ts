/** Checks JSON of users for what `JSON.parse` would change, or would need much memory for. */

import { invalidArgument } from '../argument.ts'
import { TroupeError } from '../error.ts'
import { VALUE_LIMIT_DEPTH } from '../limit.ts'

/** A level of a value takes up to three levels of JSON, as in `{"$map":[[…]]}`. A few more are for the body around it. */
const MOST_LEVELS = 3 * VALUE_LIMIT_DEPTH + 8
const [QUOTE, BACKSLASH, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [34, 92, 91, 93, 123, 125]
const COMMA = 44
/** A pattern for a whole string would overflow the stack of V8's matcher if the string has millions of escapes. */
const ESCAPE_QUOTE_OR_NUMBER = /\\.|"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g
/** V8 finds these two patterns seven times as fast as `\d{16}|…`. */
const MANY_DIGITS = new RegExp('\\d'.repeat(16))
const LARGE_EXPONENT = /\d[eE]\+?\d{3}/
/** Shorter integers are exact. */
const LONG_INTEGER = new RegExp(`[:,[]-?${'\\d'.repeat(17)}`)
const SHOWN_DIGITS = 80
const INTEGER = /^-?\d+$/

/**
 * The first number in valid JSON that `JSON.parse` would change: an integer with too many digits, or a number that is
 * too large. Of a long number, it returns the beginning.
 */
export function roundedNumber(text: string): string | undefined {
  if (!MANY_DIGITS.test(text) && !LARGE_EXPONENT.test(text)) return undefined
  let isInString = false
  for (const [part] of text.matchAll(ESCAPE_QUOTE_OR_NUMBER)) {
    if (part === '"') isInString = !isInString
    if (isInString || part === '"') continue
    const value = Number(part)
    if (!Number.isFinite(value) || (INTEGER.test(part) && BigInt(part) !== BigInt(value)))
      return part.length > SHOWN_DIGITS ? `${part.slice(0, SHOWN_DIGITS)}…` : part
  }
  return undefined
}

/** How many arrays and objects a text may have, and how many items in all of them. */
export interface JsonLimits {
  readonly parts: number
  readonly items: number
  readonly remedy: string
}

/** Counts the levels, the arrays and objects, and the items of JSON, without building any of them. */
export function measureJson(text: string): Readonly<Record<'levels' | 'parts' | 'items', number>> {
  let [level, levels, parts, items, isInString] = [0, 0, 0, 1, false]
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) isInString = !isInString
    else if (isInString) at += code === BACKSLASH ? 1 : 0
    else if (code === COMMA) items++
    else if (code === CLOSE_ARRAY || code === CLOSE_OBJECT) level--
    else if (code === OPEN_ARRAY || code === OPEN_OBJECT) {
      levels = Math.max(levels, ++level)
      parts++
    }
  }
  return { levels, parts, items }
}

/** Refuses JSON that is nested too deeply, or has too many parts or items. `what` is the subject of the message. */
export function checkNesting(text: string, what: string, most: JsonLimits): void {
  if (text.length < Math.min(MOST_LEVELS, most.parts, most.items)) return
  const { levels, parts, items } = measureJson(text)
  if (levels > MOST_LEVELS)
    throw invalidArgument(`${what} is nested more than ${VALUE_LIMIT_DEPTH} levels deep: make it flatter`)
  if (parts <= most.parts && items <= most.items) return
  const limit = parts > most.parts ? `${most.parts} arrays and objects` : `${most.items} items`
  throw new TroupeError('TOO_LARGE', `${what} must have at most ${limit}: ${most.remedy}`)
}

/** Gives the large integers in JSON their exact digits. `JSON.stringify` writes 2 ** 60 with zeros at its end. */
export function withExactNumbers(text: string): string {
  if (!LONG_INTEGER.test(text)) return text
  let isInString = false
  return text.replace(ESCAPE_QUOTE_OR_NUMBER, (part) => {
    if (part === '"') isInString = !isInString
    return isInString || !INTEGER.test(part) ? part : `${BigInt(Number(part))}`
  })
}
