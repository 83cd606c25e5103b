/**
 * Keeps private texts out of logs, spans, labels and answers. Errors of the application are private: their messages,
 * causes and stacks often quote payloads.
 */

import { isTroupeError } from '../../base/error.ts'

/** The longest text of an event. The rest of a longer text is cut off. */
const LONGEST_TEXT = 2_000
const SAFE_NAME = /^[A-Za-z_$][\w$]{0,63}$/
const SAFE_CODE = /^[A-Z][A-Z0-9_]{1,63}$/
/** Matches a line of a stack, with the file and the line of the code. */
const FRAME = /^ +at (?:.* \()?(?:async )?((?:file:\/\/|\/|[A-Za-z]:[\\/])[^()?]*?)(?:\?[^():]*)?(:\d+:\d+)\)?$/
/** Matches lines of a stack that say nothing about the application: those of packages and of Node. */
const FOREIGN = /[\\/]node_modules[\\/]|^node:/
/** The texts in quotes, among which may be keys. The value of an option is none. */
const QUOTED = /(?<!\w|`\w+: )['"].*['"](?!\w)/s
/** The errors of Troupe whose messages may repeat the application's texts without quotes. */
const REPEATING = /^(?:VALIDATION|UNSERIALIZABLE|HANDLER_FAILED|DEAD_LETTER|ACTOR_ENDED|CANCELLED|DATA_DAMAGED)$/

const SECRETS: readonly (readonly [pattern: RegExp, replacement: string])[] = [
  [/(\w:\/\/)[^\s/]+@/g, '$1…@'],
  [/\b(Bearer|Basic) +[\w.~+/=-]+/gi, '$1 …'],
  [/\b(\w*(?:token|secret|password|passwd|api_?key|signature))(["']?\s*[=:]\s*["']?)[^\s"'&,;]+/gi, '$1$2…'],
]

/**
 * Hides credentials in a text, and removes line breaks and other control characters, which could forge lines of a log.
 */
export function redactText(text: string): string {
  const short = text.length > LONGEST_TEXT ? `${text.slice(0, LONGEST_TEXT)}…` : text
  const line = short.replaceAll(/\p{Cc}+/gu, ' ')
  return SECRETS.reduce((clean, [pattern, replacement]) => clean.replaceAll(pattern, replacement), line)
}

/**
 * Names the type, the code and the place of an error, such as `TypeError at /app/cart.js:12:9`, without its texts. This
 * function never throws.
 */
export function redactError(error: unknown): string {
  try {
    if (!(error instanceof Error)) return error === null ? 'null' : `a value of type ${typeof error}`
    const { name, stack } = error
    const code = 'code' in error && typeof error.code === 'string' && SAFE_CODE.test(error.code) ? ` ${error.code}` : ''
    const place = placeIn(String(stack), String(error.message))
    return `${safeName(name)}${code}${place === undefined ? '' : ` at ${place}`}`
  } catch {
    // A getter of the error has thrown an error itself.
    return 'an unreadable error'
  }
}

/** Returns the name of an error, unless the application has put a text there. */
export function safeName(name: string): string {
  return SAFE_NAME.test(name) ? name : 'Error'
}

/** Describes why a call of Troupe has failed: in Troupe's own words, but without the keys and causes that they quote. */
export function redactFailure(error: unknown): string {
  const isOwn = isTroupeError(error) && !REPEATING.test(error.code)
  return isOwn ? error.message.replace(QUOTED, "'…'") : redactError(error)
}

/**
 * Finds the topmost line of the stack that is in the application's code. The message at the head of the stack may
 * itself look like such a line.
 */
function placeIn(stack: string, message: string): string | undefined {
  const end = stack.indexOf(message)
  const lines = (end === -1 ? stack : stack.slice(end + message.length)).split('\n')
  const frames = lines.flatMap((line) => {
    const [, file, position] = FRAME.exec(line) ?? []
    return file === undefined || position === undefined
      ? []
      : [`${file.replace(/^file:\/\/(\/(?=\w:))?/, '')}${position}`]
  })
  return frames.find((frame) => !FOREIGN.test(frame)) ?? frames[0]
}

/** Returns the name of a lock without the key that its option `with` has added. */
export function lockTitle(name: string): string {
  return name.replace(/(@[^#]*)#.*/s, '$1')
}
