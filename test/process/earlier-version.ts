/** Finds the files of an earlier version that a campaign has compiled. Their folders differ between versions. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'

/** Returns the first of these compiled files that the version has. */
export function compiledIn(version: string, ...paths: readonly string[]): string {
  const found = paths.map((path) => join(version, 'dist', path)).find(existsSync)
  if (found === undefined) throw new Error(`the version in '${version}' has none of ${paths.join(', ')}`)
  return found
}

/** Returns the program `troupe` of the version. */
export function programIn(version: string): string {
  return compiledIn(version, 'tool/cli/main.js', 'cli/main.js')
}
