/** Turns options and variables into the settings of this process, and warns of those that look like mistakes. */

import { resolve } from 'node:path'
import { type Environment, parseOptions, type Settings } from '../api/runtime/options.ts'
import type { Log } from '../telemetry/log/log.ts'
import { secretOf } from './network/secret-file.ts'
import { cleanEnvironment, withHome } from './system/variables.ts'

const PATHS = ['dataDir', 'secretFile', 'tlsCertificate', 'tlsKey', 'tlsAuthority'] as const
/** `node --env-file` makes this name of a file in UTF-16, and loses all of its variables. */
const OF_UTF_16 = /^\ufffd\ufffd/

/** Makes the paths absolute, because the application may change its working directory. */
export function readSettings(options: Parameters<typeof parseOptions>[0], environment: Environment): Settings {
  const settings = parseOptions(options, cleanEnvironment(environment))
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

/** Also reads the file of the secret, so that a wrong one fails before anything has started. */
export function warnOfSettings(settings: Settings, log: Log): void {
  const warn = (code: string, message: string): void => log.add({ level: 'warn', module: 'program', code, message })
  if (Object.keys(process.env).some((name) => OF_UTF_16.test(name)))
    warn('VARIABLE_IGNORED', 'the file of variables is in UTF-16, so Node has read none of them: save it as UTF-8')
  if (/^(["'`]).*\1$|^\s|\s$|^# |\s#\s/s.test(new TextDecoder().decode(secretOf(settings))))
    warn(
      'SECRET_UNUSUAL',
      'the secret has quotes, blanks or a comment, and they are a part of it: write it in the same way for every node and client',
    )
}
