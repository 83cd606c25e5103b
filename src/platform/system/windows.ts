/** Runs the programs that come with Windows, for tasks that Node has no function for. */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

const TIMEOUT_MS = 10_000

/** Returns the whole path, because Windows would prefer a program of the same name in the working directory. */
export function systemProgram(name: string): string {
  // The variables of a thread are case-sensitive.
  const { SystemRoot, SYSTEMROOT } = process.env
  return join(SystemRoot ?? SYSTEMROOT ?? 'C:\\Windows', 'System32', `${name}.exe`)
}

/** Returns the program's output, which is empty if it cannot run. */
export function runSystemProgram(name: string, words: readonly string[]): string {
  try {
    return (
      spawnSync(systemProgram(name), words, { encoding: 'utf8', windowsHide: true, timeout: TIMEOUT_MS }).stdout ?? ''
    )
  } catch {
    // Node's permission model may forbid child processes.
    return ''
  }
}
