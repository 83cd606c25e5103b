/** Keeps other users from reading a file. Windows ignores the mode of a file, and needs an access list instead. */

import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { processWide } from '../system/process-wide.ts'
import { runSystemProgram } from '../system/windows.ts'
import { whenFreeSync } from './busy-file.ts'

/** The owner of the file, the system and the administrators. Their names would depend on the language. */
const TRUSTED = ['S-1-3-4', 'S-1-5-18', 'S-1-5-32-544']

/**
 * On Windows, replaces the rights that a new file or directory has inherited. Call it before writing. Like a mode, it has
 * no effect on a file system without rights, such as FAT.
 */
export function makePrivate(path: string, kind: 'file' | 'directory' = 'file'): void {
  if (process.platform !== 'win32') return
  const rights = kind === 'file' ? 'F' : '(OI)(CI)F'
  const grants = [...TRUSTED, ...processWide('windows-user', currentUser)].map((id) => `*${id}:${rights}`)
  runSystemProgram('icacls', [resolve(path), '/inheritance:r', '/grant:r', ...grants])
}

export function writePrivateFile(path: string, content: string | Uint8Array): void {
  writeFileSync(path, '', { mode: 0o600 })
  makePrivate(path)
  whenFreeSync(() => writeFileSync(path, content, { flag: 'r+' }))
}

/** The user needs an entry too, because the administrators own the files of an elevated process. */
function currentUser(): readonly string[] {
  return runSystemProgram('whoami', ['/user', '/fo', 'csv', '/nh']).match(/(?<=,")S-1-[\d-]+/) ?? []
}
