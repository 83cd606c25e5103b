/** The items of an import, as each format yields them. */

import type { CommandLine } from '../../../line/command-line.ts'
import type { Numbered } from '../../message/send-lines.ts'

/** A JSON document, or a row of a table as an object. */
export interface Item {
  readonly number: number
  readonly content: unknown
  /** The number of its characters. */
  readonly length: number
}

export type Items = Numbered<Item>

/** Finds the member or column whose name differs from `wanted` only in its case. */
export function inOtherCase(line: CommandLine, wanted: string, names: readonly string[]): string | undefined {
  const [found, other] = names.filter((name) => name.toLowerCase() === wanted.toLowerCase())
  if (other !== undefined) throw line.wrong(`'${wanted}' can be '${found}' or '${other}': write it as the file does`)
  return found
}
