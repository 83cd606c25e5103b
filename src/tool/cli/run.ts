/** Runs one command line and returns its exit code. */

import { namesOtherEngine } from '../../api/runtime/options.ts'
import { WaitNotice } from './client/wait-notice.ts'
import { BACKUP_COMMANDS } from './command/cluster/backup-commands.ts'
import { CLUSTER_COMMANDS } from './command/cluster/cluster-commands.ts'
import { DRILL_COMMAND } from './command/cluster/drill-command.ts'
import { TENANT_COMMANDS } from './command/cluster/tenant-commands.ts'
import { completionCommand } from './command/completion.ts'
import { ACTOR_COMMANDS } from './command/data/actor-commands.ts'
import { CONFLICT_COMMANDS } from './command/data/conflict-commands.ts'
import { CONVERT_COMMANDS } from './command/data/convert-commands.ts'
import { KEY_COMMANDS } from './command/data/key-commands.ts'
import { LOCK_COMMANDS } from './command/data/lock-commands.ts'
import { MAP_COMMANDS } from './command/data/map-commands.ts'
import { RATE_COMMANDS } from './command/data/rate-commands.ts'
import { TRANSACTION_COMMAND } from './command/data/transaction-command.ts'
import { HISTORY_COMMANDS } from './command/message/history-commands.ts'
import { MESSAGE_COMMANDS } from './command/message/message-commands.ts'
import { QUEUE_COMMANDS } from './command/message/queue-commands.ts'
import { SCHEDULE_COMMANDS } from './command/message/schedule-commands.ts'
import { TOPIC_COMMANDS } from './command/message/topic-commands.ts'
import { WORK_COMMAND } from './command/message/work-command.ts'
import { CERTIFICATES_COMMAND } from './command/node/certificates-command.ts'
import { DEV_COMMAND } from './command/node/dev-command.ts'
import { RECOVER_COMMAND } from './command/node/recover-command.ts'
import { RESCUE_COMMANDS } from './command/node/rescue-commands.ts'
import { START_COMMAND } from './command/node/start-command.ts'
import { TOKEN_COMMAND } from './command/node/token-command.ts'
import { BENCH_COMMAND } from './command/observe/bench-command.ts'
import { CONSOLE_COMMAND } from './command/observe/console-command.ts'
import { DOCTOR_COMMAND } from './command/observe/doctor-command.ts'
import { LOG_COMMANDS } from './command/observe/log-commands.ts'
import { TOP_COMMAND } from './command/observe/top-command.ts'
import { TRACE_COMMANDS } from './command/observe/trace-commands.ts'
import { onEngines } from './command/on-engines.ts'
import { EXPORT_COMMANDS } from './command/transfer/export-commands.ts'
import { IMPORT_COMMANDS } from './command/transfer/import-commands.ts'
import { MIGRATE_COMMAND } from './command/transfer/migrate-command.ts'
import { WORKFLOW_COMMANDS } from './command/workflow/list-commands.ts'
import { RUN_COMMANDS } from './command/workflow/run-commands.ts'
import type { Command, Terminal } from './line/command.ts'
import { type CommandLine, parseCommandLine, UsageError } from './line/command-line.ts'
import { describeFailure, EXIT } from './line/failure.ts'
import { findCommand } from './line/find-command.ts'
import { commandHelp, overview } from './line/help.ts'
import { eachResult, printResult } from './line/result.ts'

export const COMMANDS: readonly Command[] = [
  DEV_COMMAND,
  START_COMMAND,
  ...CLUSTER_COMMANDS,
  ...TENANT_COMMANDS,
  ...BACKUP_COMMANDS,
  MIGRATE_COMMAND,
  ...RESCUE_COMMANDS,
  RECOVER_COMMAND,
  TOP_COMMAND,
  DOCTOR_COMMAND,
  CONSOLE_COMMAND,
  DRILL_COMMAND,
  ...LOG_COMMANDS,
  ...TRACE_COMMANDS,
  ...MAP_COMMANDS,
  ...CONVERT_COMMANDS,
  ...KEY_COMMANDS,
  ...CONFLICT_COMMANDS,
  TRANSACTION_COMMAND,
  ...RATE_COMMANDS,
  ...MESSAGE_COMMANDS,
  WORK_COMMAND,
  ...QUEUE_COMMANDS,
  ...HISTORY_COMMANDS,
  ...SCHEDULE_COMMANDS,
  ...TOPIC_COMMANDS,
  ...WORKFLOW_COMMANDS,
  ...RUN_COMMANDS,
  ...LOCK_COMMANDS,
  ...ACTOR_COMMANDS,
  ...EXPORT_COMMANDS,
  ...IMPORT_COMMANDS,
  TOKEN_COMMAND,
  CERTIFICATES_COMMAND,
  BENCH_COMMAND,
  completionCommand(() => COMMANDS),
].map(onEngines)

const HELP_WORDS: ReadonlySet<string | undefined> = new Set(['--help', '-h', 'help'])

export async function run(words: readonly string[], terminal: Terminal, version: string): Promise<number> {
  try {
    const page = pageFor(words, version)
    if (page === undefined) return await runCommand(words, terminal)
    await terminal.print(page)
    return EXIT.done
  } catch (error) {
    const has = (flag: string): boolean => ownWords(words).some((word) => word.split('=', 1)[0] === flag)
    const isOnEngine = has('--engine') || (!has('--connect') && namesOtherEngine(terminal.environment.TROUPE_ENGINE))
    const { exitCode, text } = describeFailure(error, ownWords(words).includes('--json'), nameOf(words), isOnEngine)
    if (text !== '') terminal.printError(text)
    return exitCode
  }
}

async function runCommand(words: readonly string[], terminal: Terminal): Promise<number> {
  refuseLostBytes(words)
  const { command, rest } = findCommand(COMMANDS, words)
  const line = parseCommandLine(command, rest)
  const notice = new WaitNotice(command, line, terminal)
  try {
    return await printResults(command, line, notice.terminal)
  } finally {
    notice.end()
  }
}

async function printResults(command: Command, line: CommandLine, terminal: Terminal): Promise<number> {
  let exitCode: number = EXIT.done
  const results = eachResult(command.run(line, terminal))
  for await (const result of results) {
    // The command gets the error, because it may ignore it: Ctrl-C also ends the program that reads the output.
    await printResult(result, line, terminal).catch((error: unknown) => results.throw(error))
    exitCode = result.exitCode ?? EXIT.done
  }
  return exitCode
}

/** Refuses arguments with bytes that are not UTF-8, because Node has replaced these bytes. */
function refuseLostBytes(words: readonly string[]): void {
  const lost = words.find((word) => word.includes('\ufffd'))
  if (lost === undefined) return
  const remedy = 'set the terminal to UTF-8, or pass the value as standard input with --encoding'
  throw new UsageError(`'${lost}' has bytes that are not UTF-8, or the character U+FFFD: ${remedy}`, nameOf(words))
}

function nameOf(words: readonly string[]): string | undefined {
  try {
    return findCommand(COMMANDS, words).command.name
  } catch {
    return undefined
  }
}

/** Returns the help or the version that the user asked for; undefined when a command is to run. */
function pageFor(words: readonly string[], version: string): string | undefined {
  const [first, second] = words
  if (first === '--version' || first === '-v' || first === 'version') return version
  if (first === undefined || first === '--help' || first === '-h' || (first === 'help' && second === undefined)) {
    return overview(COMMANDS)
  }
  const isAsked = ownWords(words).some((word) => HELP_WORDS.has(word) && word !== 'help')
  const topic = first === 'help' ? words.slice(1) : isAsked ? words : undefined
  if (topic === undefined) return undefined
  const [group = '', next] = topic
  const isGroup =
    COMMANDS.every(({ name }) => name !== group) && COMMANDS.some(({ name }) => name.startsWith(`${group} `))
  if (isGroup && (next === undefined || HELP_WORDS.has(next))) return overview(COMMANDS, group)
  return commandHelp(findCommand(COMMANDS, topic).command)
}

/**
 * Returns the words of a command line before `--`. The words after `--` are a value, or the command line of another
 * program.
 */
function ownWords(words: readonly string[]): readonly string[] {
  const end = words.indexOf('--')
  return end === -1 ? words : words.slice(0, end)
}
