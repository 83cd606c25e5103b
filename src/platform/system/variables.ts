/** Reads variables and paths as people write them. */

import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Environment } from '../../api/runtime/options.ts'

/**
 * Finds the variable in a name. `node --env-file` takes a byte order mark into the next name, and with it comments and
 * blank lines.
 */
const NAME = /(?:^|\n)\s*(?:export\s+)?(\w+)\s*$/
const OWN = /^(TROUPE|OTEL)_|^POD_STOP_TIMEOUT$/
/** `docker run --env-file` keeps quotes and comments. */
const QUOTED = /^(["'`])(.*?)\1(?:\s*#.*)?$/s
/** Neither `Disk #2` nor `Disk # 2/backups?key=k` has a comment. */
const COMMENT = /(^|\s)#(\s[^/\\?]*)?$/
const PATH = /^TROUPE_(DATA_DIR|SECRET_FILE|TLS_\w+|BACKUP)$/

/**
 * Returns the environment with clean names and values of the selected variables. The cluster's secret stays as it is,
 * because the nodes of earlier versions use each of its characters.
 */
export function cleanEnvironment(environment: Environment, selected: RegExp = OWN): Environment {
  const entries = Object.entries(environment).flatMap(([written, text]) => {
    const name = NAME.exec(written)?.[1] ?? ''
    if (text === undefined || !selected.test(name)) return [[written, text]]
    if (name !== written && environment[name]) return []
    return [[name, name === 'TROUPE_SECRET' ? text : cleanValue(name, text.trim())]]
  })
  return Object.fromEntries(entries)
}

function cleanValue(name: string, text: string): string {
  if (PATH.test(name) && isInUse(text)) return text
  const value = (QUOTED.exec(text)?.[2] ?? text.replace(COMMENT, '')).trim()
  return PATH.test(name) ? withHome(value) : value
}

/** Returns the variables for new folders whose values still have a part that a shell would have removed or replaced. */
export function unusualPaths(environment: Environment): readonly (readonly [name: string, path: string])[] {
  const clean = cleanEnvironment(environment)
  return ['TROUPE_DATA_DIR', 'TROUPE_BACKUP']
    .map((name) => [name, clean[name] ?? ''] as const)
    .filter(([, path]) => /^[$%"'`“‘]|\s#/.test(path) && !isInUse(path))
}

/** Replaces `~` at the start of a path with the home folder. */
export function withHome(path: string): string {
  if (!/^~($|[/\\])/.test(path) || isInUse(path)) return path
  return join(homedir(), '.') + path.slice(1)
}

/** Earlier versions took quotes, comments and `~` for parts of a path. A folder that they have made keeps its data. */
function isInUse(path: string): boolean {
  return existsSync(path) || (path.includes('?') && existsSync(path.slice(0, path.indexOf('?'))))
}
