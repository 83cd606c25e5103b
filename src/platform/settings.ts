/** Turns options and variables into the settings of this process, and warns of those that look like mistakes. */

import { resolve } from 'node:path'
import { type Environment, parseOptions, type Settings } from '../api/runtime/options.ts'
import type { Log } from '../telemetry/log/log.ts'
import { secretsOf } from './network/secret-file.ts'
import { COMMAND } from './system/command.ts'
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

/** Warns of likely mistakes. It also reads the file of the secret, so that a wrong one fails before anything has started. */
export function warnOfSettings(settings: Settings, log: Log): void {
  const warn = (code: string, message: string): void => log.add({ level: 'warn', module: 'program', code, message })
  if (Object.keys(process.env).some((name) => OF_UTF_16.test(name)))
    warn('VARIABLE_IGNORED', 'the file of variables is in UTF-16, so Node has read none of them: save it as UTF-8')
  for (const name of unusualPaths(process.env))
    warn(
      'PATH_UNUSUAL',
      `${name} has a quote, a comment or a variable, which becomes a part of the folder's name: write the plain path`,
    )
  if (secretsOf(settings).some((secret) => UNUSUAL_SECRET.test(new TextDecoder().decode(secret))))
    warn(
      'SECRET_UNUSUAL',
      'the secret has quotes, blanks or a comment. Each character counts: remove them on all nodes and clients',
    )
}
