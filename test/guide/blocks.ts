/** Reads the code blocks of the documentation. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../process/os-process.ts'

export function textOf(document: string): string {
  return readFileSync(join(root, document), 'utf8')
}

/** Returns the code blocks of a document that have exactly this mark. A block with a further word is no program. */
export function blocks(document: string, mark: string): readonly string[] {
  return [...textOf(document).matchAll(new RegExp(`^\`\`\`${mark}\\n(.*?)^\`\`\``, 'gms'))].map(([, code = '']) => code)
}
