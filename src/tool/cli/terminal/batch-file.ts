/** Starts the batch files of Windows, such as `npm.cmd`. Node starts only real programs. */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { basename, delimiter, resolve } from 'node:path'
import { systemProgram } from '../../../platform/system/windows.ts'

const EXTENSIONS = ['.com', '.exe', '.bat', '.cmd']

/** Searches a command as cmd.exe does. Returns its path if it is a batch file. */
export function findBatchFile(command: string): string | undefined {
  if (process.platform !== 'win32') return undefined
  const { PATH = '', NoDefaultCurrentDirectoryInExePath } = process.env
  const here = NoDefaultCurrentDirectoryInExePath === undefined ? ['.'] : []
  const listed = PATH.replaceAll('"', '').split(delimiter).filter(Boolean)
  const folders = basename(command) === command ? [...here, ...listed] : ['.']
  const names = EXTENSIONS.includes(command.slice(-4).toLowerCase())
    ? [command]
    : EXTENSIONS.map((end) => command + end)
  const found = folders.flatMap((folder) => names.map((name) => resolve(folder, name))).find((path) => existsSync(path))
  return found !== undefined && /\.(bat|cmd)$/i.test(found) ? found : undefined
}

/** Starts a batch file. cmd.exe interprets none of the words, which must have no line breaks. */
export function spawnBatchFile(path: string, words: readonly string[], options: SpawnOptions): ChildProcess {
  // No quotes protect a percent sign. But cmd.exe expands only once, so the signs in a variable stay.
  const env = { ...options.env, BATCH_COMMAND_LINE: [path, ...words].map(quoted).join(' ') }
  const line = ['/d', '/v:off', '/s', '/c', '"%BATCH_COMMAND_LINE%"']
  return spawn(systemProgram('cmd'), line, { ...options, env, windowsVerbatimArguments: true })
}

/** Doubles each quote, and the backslashes before quotes: cmd.exe and the program that it starts both understand that. */
function quoted(word: string): string {
  return /^[\w./:\\-]+$/.test(word) ? word : `"${word.replaceAll(/\\+(?="|$)/g, '$&$&').replaceAll('"', '""')}"`
}
