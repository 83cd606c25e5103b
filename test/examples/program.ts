/** Gives tests the files of programs that Node runs. Their import of `troupe` resolves to this package. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const root = join(import.meta.dirname, '..', '..')
const folder = join(root, 'temp', 'examples')

/** Returns the path of a file in `examples/`, or that of a changed copy. */
export function exampleFile(name: string, change?: (source: string) => string): string {
  const file = join(root, 'examples', name)
  return change === undefined ? file : writeProgram(name.replace(/\.ts$/, ''), change(readFileSync(file, 'utf8')))
}

/** Writes a program in TypeScript, and returns its path. */
export function writeProgram(name: string, source: string): string {
  const file = join(folder, `${name}.mts`)
  mkdirSync(folder, { recursive: true })
  writeFileSync(file, source)
  return file
}
