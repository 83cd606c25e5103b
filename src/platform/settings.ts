/** Turns options and variables into the settings of this process, and refuses those that look like mistakes. */

import { resolve } from 'node:path'
import { type Environment, parseOptions, type Settings } from '../api/runtime/options.ts'
import { badArgument } from '../base/argument.ts'
import type { Log } from '../telemetry/log/log.ts'
import { secretsOf } from './network/secret-file.ts'
import { COMMAND } from './system/command.ts'
import { refuseOldNode } from './system/runtime.ts'
import { cleanEnvironment, unusualPaths, withHome } from './system/variables.ts'

const PATHS = ['dataDir', 'secretFile', 'tlsCertificate', 'tlsKey', 'tlsAuthority'] as const
/** `node --env-file` reads a file in UTF-16 as one variable, whose name begins like this. */
const OF_UTF_16 = /^\ufffd\ufffd/

const UNUSUAL_SECRET = /^(["'`]).*\1$|^\s|\s$|^#.*\s|\s#\s/s

/**
 * Returns the settings with absolute paths, because the application may change its working directory. The `troupe` command
 * cleans its variables itself, and a second pass would cut a quoted value.
 */
export function readSettings(options: Parameters<typeof parseOptions>[0], environment: Environment): Settings {
  refuseOldNode()
  const settings = parseOptions(options, COMMAND.isRunning ? environment : cleanEnvironment(environment))
  const { backup } = settings
  const paths = PATHS.flatMap((name) =>
    settings[name] === undefined ? [] : [[name, resolve(withHome(settings[name]))]],
  )
  const key = backup?.key && withHome(backup.key)
  return {
    ...settings,
    ...Object.fromEntries(paths),
    backup: backup && { ...backup, target: withHome(backup.target), key },
  }
}

/** Refuses variables that would put the data in another place than was meant, and a wrong secret, before anything has started. */
export function checkEnvironment(settings: Settings, log: Log): void {
  if (Object.keys(process.env).some((name) => OF_UTF_16.test(name)))
    throw badArgument('the file of variables', 'saved as UTF-8, or Node reads none of them', 'UTF-16')
  for (const [name, path] of unusualPaths(process.env))
    throw badArgument(name, 'a path without quotes, comments and variables, or a folder that exists', path)
  if (!secretsOf(settings).some((secret) => UNUSUAL_SECRET.test(new TextDecoder().decode(secret)))) return
  const message =
    'the secret has quotes, blanks or a comment. Each character counts: remove them on all nodes and clients'
  log.add({ level: 'warn', module: 'program', code: 'SECRET_UNUSUAL', message })
}
