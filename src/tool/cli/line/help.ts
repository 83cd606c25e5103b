/** Renders the help pages: examples first, then notes and options. */

import { Layout } from '../terminal/layout.ts'
import type { Command } from './command.ts'
import type { Flags } from './command-line.ts'

const WIDTH = 120
const WRAPPED = new Layout(WIDTH)
const UNWRAPPED = new Layout(Number.POSITIVE_INFINITY)

const INTRODUCTION = `troupe runs and talks to a cluster of Troupe nodes.

  troupe dev                            run three nodes on this machine
  troupe map set greetings hello Hi     write a value, from a second terminal
  troupe map get greetings hello        read it
  troupe where hello --map greetings    show which node leads this key
  troupe queue send emails hello        send a message, which is kept until a worker has handled it
  troupe queue work emails -- cat       run a command for each message
  troupe lock nightly -- ./backup.sh    run a command under a lock of the whole cluster`

const ENDING = `'troupe COMMAND --help' shows the examples and options of a command.

Commands connect to the addresses in --connect, else in TROUPE_CONNECT, else to 'troupe dev' at
127.0.0.1:7401, 7402 and 7403, else to 'troupe start' at 127.0.0.1:7400.
If the cluster has a secret, set TROUPE_SECRET. There is no option for it: other users could read the command line.
--secret-file, or TROUPE_SECRET_FILE, names a file with the secret.
If the cluster has certificates, all commands need one: --tls-certificate, --tls-key and --tls-authority name its
files, or TROUPE_TLS_CERTIFICATE, TROUPE_TLS_KEY and TROUPE_TLS_AUTHORITY.

--engine URL, or TROUPE_ENGINE, names another engine instead of nodes: postgres://, redis://, rediss://, kafka://,
nats://, amqp://, amqps://, etcd://, etcds:// or sqs://REGION. Commas separate hosts. The query has the options of the
driver, and @FILE reads a value from a file: 'postgres://app@db/shop?schema=jobs&password=@pw.txt&tls.ca=@ca.pem'.
A further --engine KIND=URL names the engine of maps, queues, topics or locks; in the variable, blanks separate them.

With --json, a command prints one JSON document, or one per line if it lists things; errors go to standard error. Later
versions add fields, and never rename or remove one: let scripts ignore fields that they do not know.

Times without a time zone are in UTC, and durations have a unit: 500ms, 5s, 10m, 2h, 3d or 1h30m.

Exit codes: 0 success, 1 the operation failed, 2 the command line or an option is wrong, 70 a bug in Troupe, 74 the disk
failed or its data is damaged, 78 another version of Troupe is needed.
Errors are printed to standard error with their code, the reason and a remedy.`

/** Renders the help page of `troupe --help`, or of a group such as `troupe map --help`. */
export function overview(commands: readonly Command[], group?: string): string {
  const listed = commands.filter((command) => group === undefined || command.name.startsWith(`${group} `))
  const list = UNWRAPPED.columns(listed.map((command) => [`  ${synopsis(command)}`, command.summary]))
  return group === undefined ? `${INTRODUCTION}\n\nCommands:\n${list}\n\n${ENDING}` : `Commands:\n${list}`
}

export function commandHelp(command: Command): string {
  const parts = [
    `troupe ${synopsis(command)}: ${command.summary}`,
    `Examples:\n${examples(command)}`,
    ...command.notes.map((note) => WRAPPED.wrap(note.replaceAll('\n', ' ')).join('\n')),
    `Options:\n${WRAPPED.columns(flagRows(command.flags))}`,
  ]
  return parts.join('\n\n')
}

/** Renders each example with its effect beside it, or above it where lines are long. */
function examples(command: Command): string {
  const isLong = command.examples.some(([line]) => line.length > WIDTH / 2)
  if (isLong) return command.examples.map(([line, meaning]) => `  # ${meaning}\n  ${line}`).join('\n')
  return UNWRAPPED.columns(command.examples.map(([line, meaning]) => [`  ${line}`, meaning]))
}

function synopsis(command: Command): string {
  return [command.name, ...command.parameters].join(' ')
}

function flagRows(flags: Flags): string[][] {
  const listed = Object.entries(flags).filter(([, { isCommon }]) => isCommon !== true)
  return listed.map(([name, { value, short, help }]) => {
    const long = value === undefined ? `--${name}` : `--${name} ${value}`
    return [`  ${short === undefined ? long : `${long}, -${short}`}`, help]
  })
}
