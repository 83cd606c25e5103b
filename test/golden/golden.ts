/** Compares generated text with committed files. `npm run check -- --update` writes the files instead. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))

export const IS_UPDATE: boolean = process.env.UPDATE === '1'

/** The committed text of a file, named from the root of the repository; empty when there is none yet. */
export function golden(path: string, found: string): string {
  const file = join(root, path)
  if (IS_UPDATE) writeFileSync(file, found)
  return existsSync(file) ? readFileSync(file, 'utf8') : ''
}

/** A table in Markdown; bars within cells are escaped. */
function markdownTable(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
  return [line(heads), line(heads.map(() => '---')), ...rows.map(line)].join('\n')
}

/** A page whose table is generated, and whose text before the table is written by hand. */
export function pageWithTable(path: string, heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const page = readFileSync(join(root, path), 'utf8')
  return `${page.slice(0, page.indexOf(markdownTable(heads, [])))}${markdownTable(heads, rows)}\n`
}
