/** Reads input as text: as a whole, or line by line while it arrives. */

import { invalidArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { decodeText, PartDecoder } from '../../../base/value/encoding.ts'
import type { Terminal } from './command.ts'
import type { CommandLine, Flags } from './command-line.ts'

export const ENCODING_FLAG: Flags = {
  encoding: {
    value: 'NAME',
    help: 'the encoding of the input, such as windows-1252; default: that of its byte order mark, else utf-8',
  },
}

const CONVERT = 'convert it to UTF-8'
const NAME_IT = 'name its encoding with --encoding, such as windows-1252 or utf-16le'
/** A line ends with a line feed, with a carriage return as on old Macs, or with both. */
const LINE_END = /\r\n?|\n/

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
  const splitter = new LineSplitter(input.name)
  let decoder: PartDecoder | undefined
  const linesIn = (chunk: Uint8Array, isLast: boolean): readonly InputLine[] => {
    const known = decoder ?? new PartDecoder(chunk, line.text('encoding'))
    decoder = known
    return splitter.push(decoded(() => known.decode(chunk, isLast, (before) => splitter.lineAfter(before))))
  }
  for await (const chunk of input.bytes()) yield linesIn(chunk, false)
  yield [...linesIn(new Uint8Array(), true), splitter.end()]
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

/** Splits a text into lines, and counts their bytes while they arrive, which `node:readline` does not. */
class LineSplitter {
  readonly #name: string
  /** The line that has no end yet. */
  #text = ''
  #bytes = 0
  #number = 1
  #followsReturn = false

  constructor(name: string) {
    this.#name = name
  }

  push(part: string): readonly InputLine[] {
    const lines: InputLine[] = []
    for (const [at, text] of this.#split(part).entries()) {
      if (at > 0) lines.push(this.end())
      this.#bytes += Buffer.byteLength(text)
      if (this.#bytes > PAYLOAD_LIMIT_BYTES) throw tooLong(this.lineAfter(''))
      this.#text += text
    }
    if (part !== '') this.#followsReturn = part.endsWith('\r')
    return lines
  }

  /** Ends the present line. It begins with a byte order mark if two files were joined there. */
  end(): InputLine {
    const text = this.#text.replace(/^\ufeff/, '')
    this.#text = ''
    this.#bytes = 0
    return { number: this.#number++, text }
  }

  /** Names the line that would be open after this part. */
  lineAfter(part: string): string {
    return `line ${this.#number + this.#split(part).length - 1} of ${this.#name}`
  }

  #split(part: string): readonly string[] {
    return (this.#followsReturn ? part.replace(/^\n/, '') : part).split(LINE_END)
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
    if (!isTroupeError(error)) throw error
    throw invalidArgument(`${error.message.replace(`: ${CONVERT}`, '')}: ${CONVERT}, or ${NAME_IT}`, error)
  }
}
