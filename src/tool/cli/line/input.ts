/** Reads input as text: as a whole, or line by line while it arrives. */

import { invalidArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { decodeText, markedEncoding, PartDecoder } from '../../../base/value/encoding.ts'
import type { Terminal } from './command.ts'
import type { CommandLine, Flags } from './command-line.ts'

export const ENCODING_FLAG: Flags = {
  encoding: {
    value: 'NAME',
    help: 'the encoding of the input, such as windows-1252; default: that of its byte order mark, else utf-8',
  },
}

const REMEDY = 'convert it to UTF-8, or name its encoding with --encoding, such as windows-1252 or utf-16le'
const [LINE_FEED, RETURN] = [10, 13]

export async function readInput(line: CommandLine, terminal: Terminal): Promise<string> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of terminal.input()) {
    bytes += chunk.length
    if (bytes > PAYLOAD_LIMIT_BYTES) throw tooLong('standard input')
    chunks.push(chunk)
  }
  return decoded(() => decodeText(Buffer.concat(chunks), 'standard input', line.text('encoding')))
}

/** A source of bytes, with its name for errors. */
export interface Input {
  readonly name: string
  bytes(): AsyncIterable<Uint8Array>
}

export function standardInput(terminal: Terminal): Input {
  return { name: 'standard input', bytes: () => terminal.input() }
}

/** A line of an input, without its end. */
export interface InputLine {
  /** 1 for the first line. */
  readonly number: number
  readonly text: string
}

/** Lines that arrive together come together. */
export type Lines = AsyncIterable<readonly InputLine[]>

export function isFilled({ text }: Pick<InputLine, 'text'>): boolean {
  return text.trim() !== ''
}

export async function* readLines(line: CommandLine, input: Input): AsyncGenerator<readonly InputLine[]> {
  const splitter = new LineSplitter(input.name, line.has('encoding') ? 'utf-8' : undefined)
  for await (const chunk of utf8Of(input, line.text('encoding'))) yield splitter.push(chunk)
  yield [splitter.end()]
}

/** Reads batches until their items are enough. Returns these items, and all batches from the first one on. */
export async function lookAhead<Item>(
  batches: AsyncGenerator<readonly Item[]>,
  isEnough: (items: readonly Item[]) => boolean,
): Promise<readonly [first: readonly Item[], all: AsyncIterable<readonly Item[]>]> {
  let first: readonly Item[] = []
  while (!isEnough(first)) {
    const { done, value } = await batches.next()
    if (done) break
    first = first.concat(value)
  }
  async function* all(): AsyncGenerator<readonly Item[]> {
    try {
      yield first
      yield* batches
    } finally {
      await batches.return(undefined)
    }
  }
  return [first, all()]
}

/** Recodes an input from another encoding to UTF-8, so that the bytes of a line feed separate lines. */
async function* utf8Of(input: Input, given: string | undefined): AsyncGenerator<Uint8Array> {
  let decoder: PartDecoder | undefined
  let isFirst = true
  for await (const chunk of input.bytes()) {
    const encoding = given ?? (isFirst ? markedEncoding(chunk) : undefined) ?? 'utf-8'
    if (isFirst && encoding !== 'utf-8') decoder = new PartDecoder(encoding, input.name)
    isFirst = false
    yield decoder === undefined ? chunk : Buffer.from(decoded(() => decoder?.decode(chunk, false) ?? ''))
  }
  if (decoder !== undefined) yield Buffer.from(decoded(() => decoder?.decode(new Uint8Array(), true) ?? ''))
}

class LineSplitter {
  readonly #name: string
  readonly #encoding: string | undefined
  /** The parts of the line that has no end yet. */
  #parts: Uint8Array[] = []
  #bytes = 0
  #number = 1
  #lastByte: number | undefined

  /**
   * Reads lines in a given encoding.
   *
   * @param encoding undefined: text that may be in another encoding than UTF-8 is refused
   */
  constructor(name: string, encoding: string | undefined) {
    this.#name = name
    this.#encoding = encoding
  }

  /** A line ends with a line feed, with a carriage return as on old Macs, or with both. */
  push(chunk: Uint8Array): readonly InputLine[] {
    const lines: InputLine[] = []
    let from = 0
    for (let at = 0; at < chunk.length; at++) {
      if (chunk[at] !== LINE_FEED && chunk[at] !== RETURN) continue
      if (chunk[at] === RETURN || (chunk[at - 1] ?? this.#lastByte) !== RETURN) {
        this.#add(chunk.subarray(from, at))
        lines.push(this.end())
      }
      from = at + 1
    }
    this.#add(chunk.subarray(from))
    this.#lastByte = chunk.at(-1) ?? this.#lastByte
    return lines
  }

  /** Ends the present line. */
  end(): InputLine {
    const what = `line ${this.#number} of ${this.#name}`
    const text = this.#bytes === 0 ? '' : decoded(() => decodeText(Buffer.concat(this.#parts), what, this.#encoding))
    this.#parts = []
    this.#bytes = 0
    return { number: this.#number++, text }
  }

  #add(part: Uint8Array): void {
    this.#bytes += part.length
    if (this.#bytes > PAYLOAD_LIMIT_BYTES) throw tooLong(`line ${this.#number} of ${this.#name}`)
    this.#parts.push(part)
  }
}

export function tooLong(what: string): Error {
  return new TroupeError(
    'TOO_LARGE',
    `${what} must have at most ${PAYLOAD_LIMIT_BYTES} bytes, and has more: shorten it`,
  )
}

/** Decodes a text, and adds the remedy to the error if that fails. */
function decoded<Result>(decode: () => Result): Result {
  try {
    return decode()
  } catch (error) {
    throw isTroupeError(error) ? invalidArgument(`${error.message}: ${REMEDY}`, error) : error
  }
}
