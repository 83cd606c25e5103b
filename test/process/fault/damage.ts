/** Damages the files of a node that does not run. */

import { closeSync, openSync, readdirSync, readFileSync, readSync, writeSync } from 'node:fs'
import { join } from 'node:path'

/** The log files of a data directory, the oldest first. */
export function logFiles(directory: string): readonly string[] {
  const names = readdirSync(directory).filter((name) => name.startsWith('log-'))
  return names.sort().map((name) => join(directory, name))
}

/** Flips one bit in the middle of the first place where a file has this text. Returns the file and the offset. */
export function flipBit(files: readonly string[], text: string): { readonly file: string; readonly offset: number } {
  for (const file of files) {
    const found = readFileSync(file).indexOf(text)
    if (found === -1) continue
    const offset = found + Math.floor(text.length / 2)
    const descriptor = openSync(file, 'r+')
    const byte = new Uint8Array(1)
    readSync(descriptor, byte, 0, 1, offset)
    writeSync(descriptor, new Uint8Array([(byte[0] ?? 0) ^ 1]), 0, 1, offset)
    closeSync(descriptor)
    return { file, offset }
  }
  throw new Error(`no file has the text: ${files.join(', ')}`)
}
