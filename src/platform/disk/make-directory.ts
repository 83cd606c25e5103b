/** Creates a directory with its missing parents, for its owner alone. */

import { mkdirSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { makePrivate } from './private-file.ts'

/**
 * Creates a directory. Node's own `recursive` option never returns where the system allows no directories, for example
 * below /proc.
 */
export function makeDirectory(path: string): void {
  if (isDirectory(path)) return
  if (dirname(path) !== path) makeDirectory(dirname(path))
  try {
    mkdirSync(path, { mode: 0o700 })
    makePrivate(path, 'directory')
  } catch (error) {
    // Ignore the error if another process has created the directory meanwhile.
    if (!isDirectory(path)) throw error
  }
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
}
