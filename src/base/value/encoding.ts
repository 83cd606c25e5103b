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
  return new PartDecoder(bytes, encoding).decode(bytes, true, () => what)
}

/** Decodes a file in the format PEM for OpenSSL, which refuses indented lines. The text around a block may have any bytes. */
export function decodePem(bytes: Uint8Array): string {
  return new TextDecoder(markedEncoding(bytes)).decode(bytes).replace(/^[\t ]+/gm, '')
}

/** Decodes a text while its parts arrive. */
export class PartDecoder {
  readonly #isNamed: boolean
  readonly #strict: InstanceType<typeof TextDecoder>
  /** The strict decoder does not say where it has failed. This one puts U+FFFD there. */
  readonly #lenient: InstanceType<typeof TextDecoder>

  /** @param encoding its name; by default the one of the byte order mark in `start`, otherwise UTF-8 */
  constructor(start: Uint8Array, encoding: string | undefined) {
    this.#isNamed = encoding !== undefined
    try {
      this.#strict = new TextDecoder(encoding ?? markedEncoding(start), { fatal: true })
    } catch (cause) {
      throw badArgument('encoding', "a name such as 'windows-1252', 'utf-16le' or 'shift_jis'", encoding, { cause })
    }
    this.#lenient = new TextDecoder(this.#strict.encoding)
  }

  /** @param subjectOf returns the subject of an error message, from the text of this part before the wrong byte */
  decode(part: Uint8Array, isLast: boolean, subjectOf: (before: string) => string): string {
    const { encoding } = this.#strict
    let text: string
    try {
      text = this.#strict.decode(part, { stream: !isLast })
    } catch (cause) {
      const [before = ''] = this.#lenient.decode(part).split('\ufffd', 1)
      const shown = before
        .slice(-SHOWN_LENGTH)
        .replace(/.*[\r\n]/s, '')
        .trimStart()
      const place = shown === '' ? 'at its beginning' : `after '${shown}'`
      throw invalidArgument(`${subjectOf(before)} is not ${encoding.toUpperCase()} ${place}`, cause)
    }
    if (!isLast) this.#lenient.decode(part, { stream: true })
    const control = this.#isNamed ? undefined : HIGHER_BYTES.find((byte) => text.includes(byte))
    if (control === undefined) return text
    const subject = subjectOf(text.slice(0, text.indexOf(control)))
    throw invalidArgument(
      `${subject} has control characters, like binary data or UTF-16 without a byte order mark: convert it to UTF-8`,
    )
  }
}
