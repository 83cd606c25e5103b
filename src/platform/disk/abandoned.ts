/** Lets a node that has outlived the data of its cluster begin anew at its next start. Its files stay in a folder. */

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'

const MARK = 'abandon'
/** The files of a node. The directory may also have those of the application. */
const OWN = /^(charter\b.*|(directory|identity)(\..+)?|head|reach|started|(blocks|log|pieces|reserve|snapshot)-\d.*)$/

export function markAbandoned(directory: string): Promise<void> {
  return writeFile(join(directory, MARK), '', { mode: 0o600 })
}

/** Moves the files of a marked directory aside. The caller has its lock. After a crash, the next call moves the rest. */
export function clearIfAbandoned(directory: string): void {
  if (!existsSync(join(directory, MARK))) return
  const aside = join(directory, `abandoned-${Date.now()}`)
  mkdirSync(aside, { mode: 0o700 })
  for (const name of readdirSync(directory)) if (OWN.test(name)) renameSync(join(directory, name), join(aside, name))
  rmSync(join(directory, MARK))
}
