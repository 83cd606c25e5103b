import { required } from './assert.ts'
import { TroupeError } from './error.ts'
import type { Millis, WallMillis } from './time.ts'

/**
 * The longest duration that an argument may have: 139 years. Times this far ahead, in microseconds since 1970, still
 * fit a safe integer.
 */
export const LONGEST_MS: Millis = 2 ** 42
/** The latest time that an argument may name, in the year 2248. */
export const LATEST_MS: WallMillis = 2 ** 43

/** The most characters of a string that an error message shows. */
const SHOWN_LENGTH = 64

/**
 * The error for a mistake that concerns several values, such as options that contradict each other. For a single value,
 * use {@link badArgument}.
 */
export function invalidArgument(message: string, cause?: unknown): TroupeError {
  return new TroupeError('INVALID_ARGUMENT', message, cause === undefined ? {} : { cause })
}

/**
 * The error for a value that breaks a rule: "`prefetch` must be an integer of at least 0, got -1". Pass no secret as
 * `value`, because the message shows it. Give a `remedy` where the rule does not say what to do.
 */
export function badArgument(
  name: string,
  rule: string,
  value: unknown,
  { remedy, cause }: { readonly remedy?: string; readonly cause?: unknown } = {},
): TroupeError {
  const hint = remedy === undefined ? '' : `: ${remedy}`
  return invalidArgument(`${argumentName(name)} must be ${rule}, got ${shown(value)}${hint}`, cause)
}

/**
 * The name of an argument in an error message: identifiers appear as code, and descriptions such as "the name of a
 * lock" as they are.
 */
export function argumentName(name: string): string {
  return /^[\w.]+$/.test(name) ? `\`${name}\`` : name
}

/** A value as an error message shows it: short, on one line, and objects by their type alone. Never throws. */
export function shown(value: unknown): string {
  if (typeof value === 'string') return shownText(value)
  if (typeof value === 'bigint') return value < 2n ** 64n && value > -(2n ** 64n) ? `${value}n` : 'a huge bigint'
  if (typeof value === 'symbol' || typeof value === 'function') return `a ${typeof value}`
  if (typeof value !== 'object' || value === null) return String(value)
  try {
    if (Array.isArray(value)) return value.length === 0 ? 'an empty array' : 'an array'
    const type = Object.prototype.toString.call(value).slice('[object '.length, -1)
    if (type !== 'Object' && /^[\w.]{1,64}$/.test(type)) return `${/^[AEIO]/.test(type) ? 'an' : 'a'} ${type}`
  } catch {
    // Ignore an error that a proxy or a getter of the object has thrown.
  }
  return 'an object'
}

/** The password of an address such as `postgres://app:secret@host`. */
const PASSWORD = /((?:^|\/\/)[^\s/:@]*:)[^\s/@]+(?=@)/g

function shownText(given: string): string {
  const text = given.replace(PASSWORD, '$1***')
  // JSON escapes line breaks, control characters and half surrogate pairs.
  const escaped = JSON.stringify(text.slice(0, SHOWN_LENGTH)).slice(1, -1).replaceAll('\\"', '"')
  return text.length <= SHOWN_LENGTH ? `'${escaped}'` : `'${escaped}…' (${text.length} characters)`
}

/**
 * Throws `INVALID_ARGUMENT` if an option is not in `known`. `what` names the function that takes the options. Allocates
 * nothing.
 */
export function refuseUnknownOptions(what: string, options: object, known: ReadonlySet<string>): void {
  if (typeof options !== 'object' || options === null) {
    throw badArgument(`the options of ${what}`, 'an object', options)
  }
  let isEmpty = true
  for (const name in options) {
    if (!known.has(name)) throw invalidArgument(unknownName(`${what} has no option`, name, known))
    isEmpty = false
  }
  // A date or a `Temporal.Duration` has no fields, so it would pass for no options.
  if (isEmpty && 'toJSON' in options) throw badArgument(`the options of ${what}`, 'a plain object', options)
}

export function checkTime(name: string, value: WallMillis): void {
  if (typeof value === 'number' && Math.abs(value) <= LATEST_MS) return
  throw badArgument(name, 'a time before the year 2248 in milliseconds since 1970, as Date.now() gives it', value)
}

export function checkFlag(name: string, value: boolean): void {
  if (typeof value !== 'boolean') throw badArgument(name, 'true or false', value)
}

export function checkInteger(name: string, value: number, least: number, most: number = Number.MAX_SAFE_INTEGER): void {
  if (Number.isSafeInteger(value) && value >= least && value <= most) return
  const range = most === Number.MAX_SAFE_INTEGER ? `of at least ${least}` : `from ${least} to ${most}`
  throw badArgument(name, `an integer ${range}`, value)
}

export function checkIntegerOrInfinity(name: string, value: number, least: number): void {
  if (value === Number.POSITIVE_INFINITY || (Number.isSafeInteger(value) && value >= least)) return
  throw badArgument(name, `an integer of at least ${least}, or Infinity`, value)
}

export function checkChoice(name: string, value: unknown, choices: Iterable<unknown>): void {
  for (const choice of choices) if (choice === value) return
  const texts = Array.from(choices, shown)
  throw badArgument(name, `${texts.slice(0, -1).join(', ')} or ${texts.at(-1)}`, value)
}

export function checkFunction(name: string, value: (...given: never) => unknown): void {
  if (typeof value !== 'function') throw badArgument(name, 'a function', value)
}

export function checkIterable(name: string, value: Iterable<unknown>): void {
  if (typeof value === 'object' && value !== null && typeof value[Symbol.iterator] === 'function') return
  throw badArgument(name, 'an array or another iterable object', value)
}

/**
 * The text of an error about an unknown name: `complaint`, the name, and the most similar known name, or all known
 * names when none is similar.
 */
export function unknownName(complaint: string, name: string, known: Iterable<string>): string {
  const candidates = [...known]
  const near = nearestName(name, candidates)
  const hint = near === undefined ? `known: ${candidates.join(', ')}` : `did you mean '${near}'?`
  return `${complaint} ${shown(name)}; ${hint}`
}

/**
 * The candidate that is most similar to `name`: the fewest edits turn one into the other, and upper and lower case are
 * equal. Undefined if it takes more edits than a third of the length of `name`, but two are always allowed.
 */
export function nearestName(name: string, candidates: Iterable<string>): string | undefined {
  const wanted = name.toLowerCase()
  let nearest: string | undefined
  let fewest = Math.max(2, Math.floor(name.length / 3)) + 1
  for (const candidate of candidates) {
    if (Math.abs(candidate.length - name.length) >= fewest) continue
    const edits = editDistance(wanted, candidate.toLowerCase())
    if (edits < fewest) {
      fewest = edits
      nearest = candidate
    }
  }
  return nearest
}

/**
 * The number of edits that turn one text into the other, where a swap of neighbours is one: optimal string alignment
 * (Damerau 1964), row by row.
 */
function editDistance(from: string, to: string): number {
  let twoAbove: number[] = []
  let above = Array.from({ length: to.length + 1 }, (_, column) => column)
  for (let row = 1; row <= from.length; row++) {
    const current = [row]
    for (let column = 1; column <= to.length; column++) {
      const replaced = required(above[column - 1], 'a distance') + (from[row - 1] === to[column - 1] ? 0 : 1)
      const isSwap = from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1]
      const swapped = isSwap ? required(twoAbove[column - 2], 'a distance') + 1 : Number.POSITIVE_INFINITY
      current.push(
        Math.min(
          replaced,
          swapped,
          required(above[column], 'a distance') + 1,
          required(current[column - 1], 'a distance') + 1,
        ),
      )
    }
    twoAbove = above
    above = current
  }
  return required(above[to.length], 'a distance')
}

/** Lets a copy of options inherit the same members as the original, such as the getters of a class. */
export function inheriting<Copy extends object>(original: object, copy: Copy): Copy {
  let prototype: object | null = Object.getPrototypeOf(original)
  if (prototype === Object.prototype) return copy
  const inherited = {}
  for (; prototype !== null; prototype = Object.getPrototypeOf(prototype)) {
    for (const name of Object.getOwnPropertyNames(prototype)) {
      // Read from the original, because a getter may need its private fields.
      if (!(name in inherited)) Object.defineProperty(inherited, name, { get: () => Reflect.get(original, name) })
    }
  }
  return Object.setPrototypeOf(copy, inherited)
}

/** Leaves out the members that are undefined, such as options that nobody gave. It is too slow for hot paths. */
export function defined<Options extends object>(options: Options): Defined<Options> {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as Defined<Options>
}

type Defined<Options> = { [Name in keyof Options]?: Exclude<Options[Name], undefined> }
