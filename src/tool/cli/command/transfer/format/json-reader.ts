/** Splits JSON into its documents while it arrives: JSON Lines, documents of several lines, or the elements of an array. */

import { DIGITS_LIMIT, PAYLOAD_LIMIT_BYTES } from '../../../../../base/limit.ts'
import { bigintText } from '../../../../../base/value/bigint-text.ts'
import type { CommandLine } from '../../../line/command-line.ts'
import { type InputLine, isFilled, type Lines, tooLong } from '../../../line/input.ts'
import { parseJson } from '../../../line/value.ts'
import type { Item, Items } from './item.ts'

/** Matches an escape, a quote, or a character that gives JSON its structure. */
const TOKEN = /\\.|["[\]{},]/g
/** The most documents in a batch. One line can have millions. */
const BATCH_LIMIT = 10_000
/** Exports of version 0.4.0 have decimal digits beyond the limit. Converting them delays only this command. */
const LONG_BIGINT = new RegExp(`(?<!"\\$object":)(\\{"\\$bigint":")(-?\\d{${DIGITS_LIMIT + 1},})(?="\\})`, 'g')
const LINES_HINT = 'or give --format jsonl if each line is one value'

/** @param first the first line that is not blank */
export function jsonItems(line: CommandLine, lines: Lines, first: string): Items {
  const isLines = line.text('format') === 'jsonl'
  const isArray = !isLines && first.trimStart().startsWith('[')
  const unit = isArray ? 'element' : 'line'
  const texts = isArray || (!isLines && /[{[,]\s*$/.test(first)) ? documents(line, lines, isArray) : lines
  const itemOf = ({ number, text }: InputLine): Item => ({
    number,
    content: parseJson(line, text.replace(LONG_BIGINT, hexadecimal), { what: `${unit} ${number}` }),
    length: text.length,
  })
  async function* batches(): AsyncGenerator<readonly Item[]> {
    for await (const batch of texts) yield batch.filter(isFilled).map(itemOf)
  }
  return { unit, batches: batches() }
}

function hexadecimal(_: string, head: string, digits: string): string {
  return head + bigintText(BigInt(digits))
}

async function* documents(line: CommandLine, lines: Lines, isArray: boolean): AsyncGenerator<readonly InputLine[]> {
  const splitter = new Splitter(line, isArray)
  for await (const batch of lines) {
    const found: InputLine[] = []
    for (const each of splitter.split(batch)) if (found.push(each) === BATCH_LIMIT) yield found.splice(0)
    yield found
  }
  splitter.end()
}

/** Finds only the borders of documents. `JSON.parse` checks what lies between them. */
class Splitter {
  readonly #line: CommandLine
  readonly #isArray: boolean
  #depth = 0
  #elements = 0
  /** The text of the open document before the present batch, its lines since, and the line in which it begins. */
  #text = ''
  readonly #lines: string[] = []
  #begin = 0

  constructor(line: CommandLine, isArray: boolean) {
    this.#line = line
    this.#isArray = isArray
  }

  *split(batch: readonly InputLine[]): Generator<InputLine> {
    for (const each of batch) yield* this.#splitLine(each)
    // V8 keeps each part of a sum of strings, so add few of them.
    this.#text += this.#lines.splice(0).join('')
    if (this.#text.length > PAYLOAD_LIMIT_BYTES) throw tooLong(`the JSON from line ${this.#begin} on`)
  }

  *#splitLine({ number, text }: InputLine): Generator<InputLine> {
    let [from, isInString] = [0, false]
    for (const { 0: token, index } of text.matchAll(TOKEN)) {
      if (token === '"') isInString = !isInString
      if (isInString || token === '"') continue
      if (this.#depth === 0) {
        this.#refuseStray(text.slice(from, token === (this.#isArray ? '[' : '{') ? index : undefined), number)
        if (this.#isArray && this.#begin > 0)
          throw this.#line.wrong(`line ${number} begins a second JSON array: join the arrays, ${LINES_HINT}`)
        this.#begin = number
        from = this.#isArray ? index + 1 : index
      }
      this.#depth += '[{'.includes(token) ? 1 : ']}'.includes(token) ? -1 : 0
      if (this.#depth > (this.#isArray && token === ',' ? 1 : 0)) continue
      yield* this.#take(text.slice(from, this.#isArray ? index : index + 1))
      from = index + 1
    }
    if (this.#depth === 0) this.#refuseStray(text.slice(from), number)
    else this.#lines.push(`${text.slice(from)}\n`)
  }

  end(): void {
    if (this.#depth === 0) return
    const what = this.#isArray ? 'array' : 'object'
    throw this.#line.wrong(`the JSON ${what} that begins in line ${this.#begin} has no end: the input may be cut off`)
  }

  #take(end: string): readonly InputLine[] {
    const text = (this.#text + this.#lines.splice(0).join('') + end).trim()
    this.#text = ''
    return text === '' ? [] : [{ number: this.#isArray ? ++this.#elements : this.#begin, text }]
  }

  #refuseStray(text: string, number: number): void {
    if (text.trim() === '') return
    const what = this.#isArray ? 'array' : 'objects'
    throw this.#line.wrong(`line ${number} has '${text.trim().slice(0, 40)}' outside of the JSON ${what}: remove it`)
  }
}
