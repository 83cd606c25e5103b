/** The options and the client of all commands that connect to a running cluster. */

import { OPTIONS, type OptionName } from '../../../api/runtime/option-table.ts'
import { namesOtherEngine, type Settings } from '../../../api/runtime/options.ts'
import { defined } from '../../../base/argument.ts'
import { splitList } from '../../operation/field.ts'
import type { Client, ClientOptions, Command, Terminal } from '../line/command.ts'
import type { CommandLine, Flags } from '../line/command-line.ts'
import { flagName, flagOf } from '../line/option-flag.ts'
import { closing, type Result, type Results } from '../line/result.ts'
import { type EngineOptions, engineOptions, enginesOf, type NamedEngines } from './engines.ts'

type FlagsNamed<Name extends string> = Readonly<Record<Name, Flags[string]>>

export const HELP_FLAG: FlagsNamed<'help'> = { help: { short: 'h', help: 'show this page' } }

/** The options by which a client proves who it is. */
const CREDENTIALS = ['secretFile', 'tlsCertificate', 'tlsKey', 'tlsAuthority'] as const

export const CREDENTIAL_FLAGS: Flags = Object.fromEntries(
  CREDENTIALS.map((name) => [flagName(name), { ...flagOf(name), isCommon: true }]),
)

export const CLIENT_FLAGS: FlagsNamed<'connect' | 'namespace' | 'timeout' | 'json' | 'help'> & Flags = {
  connect: {
    value: 'HOST:PORT,…',
    help: "addresses of nodes; default TROUPE_CONNECT, else those of 'troupe dev' or 'troupe start'",
  },
  namespace: {
    value: 'NAME',
    help: "the namespace of an application; '*' lists all; default TROUPE_NAMESPACE, else none",
  },
  timeout: { value: 'DURATION', help: 'give up after this long, such as 500ms or 5s; default 10s' },
  json: { help: 'print JSON: one document, or one per line if there are several' },
  ...CREDENTIAL_FLAGS,
  ...HELP_FLAG,
}

/** The options of a client whose command has no limit of time. */
export const UNTIMED_FLAGS: Flags = {
  connect: CLIENT_FLAGS.connect,
  ...CREDENTIAL_FLAGS,
  namespace: CLIENT_FLAGS.namespace,
  json: CLIENT_FLAGS.json,
  ...HELP_FLAG,
}

/** Runs a command with a client. */
export function onCluster(use: (client: Client, line: CommandLine, terminal: Terminal) => Results): Command['run'] {
  return (line, terminal) => withClient(line, terminal, (client) => use(client, line, terminal))
}

/** Opens a client for `use`, and closes it afterwards. It suits a command that checks its options before it connects. */
export function withClient(
  line: CommandLine,
  terminal: Terminal,
  use: (client: Client) => Results,
): AsyncIterable<Result> {
  return closing(() => connect(line, terminal), use)
}

/** Opens a client for one question, and closes it again. */
export async function askOnce<Answer>(
  line: CommandLine,
  terminal: Terminal,
  ask: (client: Client) => Promise<Answer>,
): Promise<Answer> {
  return askAndClose(await connect(line, terminal), ask)
}

export async function askAndClose<Asked extends { close(): Promise<void> }, Answer>(
  client: Asked,
  ask: (client: Asked) => Promise<Answer>,
): Promise<Answer> {
  try {
    return await ask(client)
  } finally {
    await client.close()
  }
}

async function connect(line: CommandLine, terminal: Terminal): Promise<Client> {
  const engines = enginesOf(line, terminal)
  if (engines === undefined) return terminal.connect(await addressesOf(line, terminal), clientOptions(line, terminal))
  return (await openEngines(engines, line, terminal)).client
}

/** Opens a client of the engines that `--engine` names. */
export async function openEngines(
  engines: NamedEngines,
  line: CommandLine,
  terminal: Terminal,
): Promise<{ readonly client: Client; readonly options: EngineOptions }> {
  const stray = CREDENTIALS.map(flagName).find((flag) => line.has(flag))
  if (stray !== undefined && !engines.hasNodes)
    throw line.wrong(`--${stray} is for Troupe's nodes: put the login into the engine's address, as in ?tls.ca=@ca.pem`)
  const options = await engineOptions(engines, line.name)
  const addresses = engines.hasNodes ? await addressesOf(line, terminal) : []
  return { client: await terminal.connect(addresses, { ...clientOptions(line, terminal), ...options }), options }
}

export async function addressesOf(line: CommandLine, terminal: Terminal): Promise<readonly string[]> {
  const fromEnvironment = splitList(terminal.environment.TROUPE_CONNECT ?? '')
  return line.list('connect') ?? (fromEnvironment.length > 0 ? fromEnvironment : terminal.localAddresses())
}

export function clientOptions(line: CommandLine, terminal: Terminal): ClientOptions {
  const namespace = line.text('namespace') ?? (terminal.environment.TROUPE_NAMESPACE || undefined)
  return { ...defined({ namespace }), ...credentialsOf(line) }
}

function credentialsOf(line: CommandLine): ClientOptions {
  return defined(Object.fromEntries(CREDENTIALS.map((name) => [name, line.text(flagName(name))])))
}

/** Returns the settings of the environment for the cluster's secret. */
export function secretIn(environment: Terminal['environment']): Pick<Settings, 'secret' | 'secretFile'> {
  return { secret: environment.TROUPE_SECRET || undefined, secretFile: environment.TROUPE_SECRET_FILE || undefined }
}

/** The environment for a program that a command runs. If that program calls `troupe`, it uses the same cluster. */
export function childEnvironment(line: CommandLine, terminal: Terminal): Readonly<Record<string, string | undefined>> {
  const engines = enginesOf(line, terminal)
  return {
    ...terminal.environment,
    ...((engines !== undefined || namesOtherEngine(terminal.environment.TROUPE_ENGINE)) && {
      TROUPE_ENGINE: engines?.words.join(' '),
    }),
    ...(engines?.hasNodes === false && { TROUPE_CONNECT: undefined }),
    ...defined({ TROUPE_CONNECT: line.text('connect'), TROUPE_NAMESPACE: line.text('namespace') }),
    ...Object.fromEntries(
      Object.entries(credentialsOf(line)).map(([name, file]) => [OPTIONS[name as OptionName].variable, file]),
    ),
  }
}

/** Returns the value of `--timeout` as an option of a call. */
export function callOptions(line: CommandLine): { readonly timeout?: number } {
  return defined({ timeout: line.milliseconds('timeout') })
}
