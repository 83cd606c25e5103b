/** Runs one command line and returns its exit code. */

import { namesOtherEngine } from '../../api/runtime/options.ts'
import { WaitNotice } from './client/wait-notice.ts'
import type { Command, Terminal } from './line/command.ts'
import { type CommandLine, parseCommandLine, UsageError } from './line/command-line.ts'
import { describeFailure, EXIT } from './line/failure.ts'
import { findCommand } from './line/find-command.ts'
import { commandHelp, overview } from './line/help.ts'
import { eachResult, printResult } from './line/result.ts'

const HELP_WORDS: ReadonlySet<string | undefined> = new Set(['--help', '-h', 'help'])

export type Run = (words: readonly string[], terminal: Terminal, version: string) => Promise<number>
type Commands = readonly Command[]

export function runnerOf(commands: Commands): Run {
  return (words, terminal, version) => run(commands, words, terminal, version)
}

async function run(commands: Commands, words: readonly string[], terminal: Terminal, version: string): Promise<number> {
  try {
    const page = pageFor(commands, words, version)
    if (page === undefined) return await runCommand(commands, words, terminal)
    await terminal.print(page)
    return EXIT.done
  } catch (error) {
    const has = (flag: string): boolean => ownWords(words).some((word) => word.split('=', 1)[0] === flag)
    const isOnEngine = has('--engine') || (!has('--connect') && namesOtherEngine(terminal.environment.TROUPE_ENGINE))
    const { exitCode, text } = describeFailure(
      error,
      ownWords(words).includes('--json'),
      nameOf(commands, words),
      isOnEngine,
    )
    if (text !== '') terminal.printError(text)
    return exitCode
  }
}

async function runCommand(commands: Commands, words: readonly string[], terminal: Terminal): Promise<number> {
  refuseLostBytes(commands, words)
  const { command, rest } = findCommand(commands, words)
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
function refuseLostBytes(commands: Commands, words: readonly string[]): void {
  const lost = words.find((word) => word.includes('\ufffd'))
  if (lost === undefined) return
  const remedy = 'set the terminal to UTF-8, or pass the value as standard input with --encoding'
  throw new UsageError(
    `'${lost}' has bytes that are not UTF-8, or the character U+FFFD: ${remedy}`,
    nameOf(commands, words),
  )
}

function nameOf(commands: Commands, words: readonly string[]): string | undefined {
  try {
    return findCommand(commands, words).command.name
  } catch {
    return undefined
  }
}

/** Returns the help or the version that the user asked for; undefined when a command is to run. */
function pageFor(commands: Commands, words: readonly string[], version: string): string | undefined {
  const [first, second] = words
  if (first === '--version' || first === '-v' || first === 'version') return version
  if (first === undefined || first === '--help' || first === '-h' || (first === 'help' && second === undefined)) {
    return overview(commands)
  }
  const isAsked = ownWords(words).some((word) => HELP_WORDS.has(word) && word !== 'help')
  const topic = first === 'help' ? words.slice(1) : isAsked ? words : undefined
  if (topic === undefined) return undefined
  const [group = '', next] = topic
  const isGroup =
    commands.every(({ name }) => name !== group) && commands.some(({ name }) => name.startsWith(`${group} `))
  if (isGroup && (next === undefined || HELP_WORDS.has(next))) return overview(commands, group)
  return commandHelp(findCommand(commands, topic).command)
}

/**
 * Returns the words of a command line before `--`. The words after `--` are a value, or the command line of another
 * program.
 */
function ownWords(words: readonly string[]): readonly string[] {
  const end = words.indexOf('--')
  return end === -1 ? words : words.slice(0, end)
}
