/** Reads the code blocks of the documentation. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../process/os-process.ts'

/** The paths of the files in a folder and its subfolders. */
export function filesBelow(folder: string): readonly string[] {
  const names = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
  return names.filter((name) => /\.\w+$/.test(name)).map((name) => join(folder, name).replaceAll('\\', '/'))
}

/** All Markdown pages. */
export const documents: readonly string[] = [
  ...readdirSync(root),
  ...filesBelow('examples'),
  ...filesBelow('docs'),
].filter((path) => path.endsWith('.md'))

export function textOf(document: string): string {
  return readFileSync(join(root, document), 'utf8')
}

/** Returns the code blocks of a document that have exactly this mark. A block with a further word is no program. */
export function blocks(document: string, mark: string): readonly string[] {
  return blocksIn(textOf(document), mark)
}

export function blocksIn(text: string, mark: string): readonly string[] {
  // A block in a list is indented.
  const found = text.matchAll(new RegExp(`^( *)\`\`\`${mark}\\n(.*?)^\\1\`\`\``, 'gms'))
  return Array.from(found, ([, indent, code = '']) => code.replace(new RegExp(`^${indent}`, 'gm'), ''))
}
