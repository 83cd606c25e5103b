/** Finds the command that the words of a command line name, and suggests one for a wrong name. */

import { nearestName } from '../../../base/argument.ts'
import { type Syntax, UsageError } from './command-line.ts'

/** The verbs that list all queues, maps and so on in other tools. */
const LIST: readonly string[] = ['list', 'ls', 'all']
/** Groups of verbs that similar tools use for one another. */
const ALIKE: readonly (readonly string[])[] = [
  ['get', 'read', 'show', 'cat', 'inspect', 'describe'],
  ['stats', 'status', 'info', 'show', 'get', 'describe', 'count'],
  ['set', 'put', 'add', 'create', 'write', 'update'],
  ['delete', 'remove', 'rm', 'del', 'drop', 'unset'],
  ['send', 'publish', 'push', 'add', 'emit', 'produce', 'enqueue', 'put'],
  ['work', 'tail', 'watch', 'receive', 'consume', 'subscribe', 'pull', 'listen', 'read'],
  ['peek', 'scan', 'messages', 'keys', 'entries', ...LIST],
  ['redrive', 'retry', 'requeue', 'replay'],
  ['purge', 'clear', 'empty', 'flush'],
]

interface Found<Command> {
  readonly command: Command
  /** The words of the command line without the name of the command. */
  readonly rest: readonly string[]
}

/**
 * Finds the command that the first one or two words of a command line name. Options may stand before, between and
 * behind them.
 */
export function findCommand<Command extends Syntax>(
  commands: readonly Command[],
  words: readonly string[],
): Found<Command> {
  const places = firstNames(commands, words)
  for (const length of [2, 1]) {
    const own = places.slice(0, length)
    const name = own.map((at) => words[at]).join(' ')
    const command = commands.find((candidate) => candidate.name === name)
    if (command !== undefined) return { command, rest: words.filter((_, at) => !own.includes(at)) }
  }
  throw unknownCommand(
    commands,
    places.map((at) => words[at] ?? ''),
  )
}

/** Returns the places of the first two words that are neither options nor values of options. */
function firstNames(commands: readonly Syntax[], words: readonly string[]): readonly number[] {
  const places: number[] = []
  for (let at = 0; at < words.length && places.length < 2; at++) {
    const word = words[at] ?? ''
    if (word === '--') break
    if (!word.startsWith('-')) places.push(at)
    else if (takesValue(commands, word, places.length === 0)) at++
  }
  return places
}

/** Whether the next word is the value of this option. An option takes a value in all commands, or in none. */
function takesValue(commands: readonly Syntax[], word: string, isFirst: boolean): boolean {
  const [, name = '', assigned] = /^--([^=]+)(=.*)?$/s.exec(word) ?? []
  if (name === '' || assigned !== undefined) return false
  const flags = commands.flatMap((command) => command.flags[name] ?? [])
  if (flags.length === 0 && isFirst) {
    const known = new Set(commands.flatMap((command) => Object.keys(command.flags).map((flag) => `--${flag}`)))
    const near = nearestName(word, known)
    const hint = near === undefined ? 'put the command first' : `did you mean '${near}'?`
    throw new UsageError(`no command has the option '${word}'; ${hint}`, undefined)
  }
  return flags.some(({ value }) => value !== undefined)
}

function unknownCommand(commands: readonly Syntax[], [first = '', second]: readonly string[]): UsageError {
  if (first === '') return new UsageError('a command is missing', undefined)
  const names = commands.map(({ name }) => name)
  const verbs = verbsOf(names, first)
  if (verbs.length > 0 && second === undefined) {
    return new UsageError(`'${first}' needs one of: ${verbs.join(', ')}`, first)
  }
  const meant = meantCommand(names, first, second)
  const hint = meant === undefined ? '' : `; did you mean '${meant}'?`
  if (verbs.length === 0) return new UsageError(`there is no command '${first}'${hint}`, undefined)
  return new UsageError(`there is no command '${first} ${second}'${hint || `; known: ${verbs.join(', ')}`}`, first)
}

/** Guesses the command that somebody meant by these two words. */
function meantCommand(names: readonly string[], first: string, second = ''): string | undefined {
  // The user may have put the verb first, as in other tools: `get map`.
  const inGroup = commandOf(names, first, second) ?? commandOf(names, second, first)
  if (inGroup !== undefined || verbsOf(names, first).length > 0) return inGroup
  const withoutNoun = names.find((name) => name.endsWith(` ${first}`))
  return withoutNoun ?? nearestName(`${first} ${second}`, names) ?? nearestName(first, names)
}

/** Finds the command of the group `noun`, or of the plural of `noun`, that `verb` stands for. */
function commandOf(names: readonly string[], noun: string, verb: string): string | undefined {
  const group = [noun, noun.replace(/s$/, '')].find((each) => verbsOf(names, each).length > 0)
  if (group === undefined || verb === '') return undefined
  const verbs = verbsOf(names, group)
  const list = names.includes(`${group}s`) ? `${group}s` : undefined
  if (list !== undefined && (noun === list || LIST.includes(verb))) return list
  const alike = ALIKE.filter((row) => row.includes(verb)).flat()
  const found = [verb, ...alike].find((each) => verbs.includes(each)) ?? nearestName(verb, verbs)
  return found === undefined ? undefined : `${group} ${found}`
}

function verbsOf(names: readonly string[], group: string): readonly string[] {
  return names.flatMap((name) => (name.startsWith(`${group} `) ? [name.slice(group.length + 1)] : []))
}
