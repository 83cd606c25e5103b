/** Decodes text from files, pipes and requests. It refuses bytes that a decoder would replace by U+FFFD. */

import { badArgument, invalidArgument } from '../argument.ts'

/** Byte order marks: the first bytes of a text that name its encoding. */
const MARKS: readonly (readonly [encoding: string, mark: readonly number[]])[] = [
  ['utf-8', [0xef, 0xbb, 0xbf]],
  ['utf-16le', [0xff, 0xfe]],
  ['utf-16be', [0xfe, 0xff]],
]
/** The higher bytes of Latin, Greek, Cyrillic, Hebrew and Arabic characters in UTF-16. */
const HIGHER_BYTES = ['\0', '\u0003', '\u0004', '\u0005', '\u0006']
/** The characters 0x80 to 0x9F of Windows-1252. Node 20 and some later versions take them for control characters. */
const WINDOWS = '€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ'
const SHOWN_LENGTH = 20

/** The encoding that a byte order mark names at the beginning of a text; undefined without one. */
export function markedEncoding(start: Uint8Array): string | undefined {
  return MARKS.find(([, mark]) => mark.every((byte, at) => start[at] === byte))?.[0]
}

/**
 * Decodes a text without its byte order mark.
 *
 * @param what the text, as the subject of an error message
 * @param encoding its name; by default the one of the byte order mark, otherwise UTF-8
 */
export function decodeText(bytes: Uint8Array, what: string, encoding?: string): string {
  const assumed = encoding ?? markedEncoding(bytes) ?? 'utf-8'
  const text = new PartDecoder(assumed, what).decode(bytes, true)
  if (encoding !== undefined || !HIGHER_BYTES.some((byte) => text.includes(byte))) return text
  throw invalidArgument(
    `${what} has control characters, like binary data or UTF-16 without a byte order mark: convert it to UTF-8`,
  )
}

/** Decodes a file in the format PEM for OpenSSL, which refuses indented lines. The text around a block may have any bytes. */
export function decodePem(bytes: Uint8Array): string {
  return new TextDecoder(markedEncoding(bytes)).decode(bytes).replace(/^[\t ]+/gm, '')
}

export class PartDecoder {
  readonly #what: string
  readonly #decoder: InstanceType<typeof TextDecoder>

  constructor(encoding: string, what: string) {
    this.#what = what
    try {
      this.#decoder = new TextDecoder(encoding, { fatal: true })
    } catch (cause) {
      throw badArgument('encoding', "a name such as 'windows-1252', 'utf-16le' or 'shift_jis'", encoding, { cause })
    }
  }

  decode(part: Uint8Array, isLast: boolean): string {
    const { encoding } = this.#decoder
    try {
      const text = this.#decoder.decode(part, { stream: !isLast })
      return encoding === 'windows-1252' ? text.replace(/[\u0080-\u009f]/g, windowsCharacter) : text
    } catch (cause) {
      const [before = ''] = new TextDecoder(encoding).decode(part).split('\ufffd')
      const place = before === '' ? 'at its beginning' : `after '${before.slice(-SHOWN_LENGTH).trimStart()}'`
      throw invalidArgument(`${this.#what} is not ${encoding.toUpperCase()} ${place}`, cause)
    }
  }
}

function windowsCharacter(control: string): string {
  return WINDOWS.charAt(control.charCodeAt(0) - 0x80)
}
