/** Lets Porcupine judge histories. It needs Go, and downloads Porcupine at its first run, so only campaigns use it. */

import { join } from 'node:path'
import { type Ended, OsProcess, root } from './os-process.ts'

/** @param files the absolute paths of histories in the format of `scripts/porcupine/README.md` */
export function porcupine(files: readonly string[]): Promise<Ended> {
  const { ended } = new OsProcess('go', ['run', '-C', join(root, 'scripts/porcupine'), '.', ...files])
  return ended.catch((cause: unknown) => {
    throw new Error('this campaign needs Go for Porcupine: install it from https://go.dev/dl', { cause })
  })
}
