/** Parses a command line, and checks it against the parameters and options of its command. */

import { parseArgs } from 'node:util'
import { defined, unknownName } from '../../../base/argument.ts'
import { withHome } from '../../../platform/system/variables.ts'
import { type Field, optionalChoice, optionalInteger, splitList } from '../../operation/field.ts'
import type { Reading } from '../../operation/maps.ts'
import { duration, parseDuration, time } from '../../operation/time-field.ts'

/** An option of a command. */
export interface Flag {
  /** The placeholder of the option's argument; omitted for an option without an argument. */
  readonly value?: string
  readonly short?: string
  readonly help: string
  /** Whether the page of `troupe --help` describes the option, and not that of each command. */
  readonly isCommon?: boolean
}

export type Flags = Readonly<Record<string, Flag>>

/** The parameters and options of a command. */
export interface Syntax {
  /** The full name of the command, such as `map get`. */
  readonly name: string
  /**
   * The placeholders of the parameters in order; those in brackets are optional. The last one can stand for many:
   * `[VALUE…]`.
   */
  readonly parameters: readonly string[]
  readonly flags: Flags
  /** Whether another program's command line may follow after `--`. */
  readonly takesCommand?: boolean
}

/** The error for a wrong command line. Its message names the wrong part and the rule. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
  /** The command whose help page to read; undefined when no command was recognised. */
  readonly command: string | undefined

  constructor(message: string, command: string | undefined) {
    super(message)
    this.command = command
  }
}

/** The parsed words after the name of a command. */
export interface Typed {
  readonly flags: ReadonlyMap<string, readonly string[]>
  readonly parameters: readonly string[]
  /** The words after `--`. */
  readonly command: readonly string[]
}

/** Shells leave the `~` in `--data-dir=~/data`, and those of Windows leave each one. */
function asPlaceholder(placeholder: string | undefined, text: string): string {
  return /^\[?(PATH|FILE|DIRECTORY)\]?$/.test(placeholder ?? '') ? withHome(text) : text
}

/**
 * Gives typed access to the options and parameters of a command line. Each accessor throws a {@link UsageError} that
 * names the option.
 */
export class CommandLine {
  readonly #syntax: Syntax
  readonly #typed: Typed

  constructor(syntax: Syntax, typed: Typed) {
    this.#syntax = syntax
    this.#typed = typed
  }

  /** The full name of the command. */
  get name(): string {
    return this.#syntax.name
  }

  /** The command line of another program to run; empty when there is none. */
  get command(): readonly string[] {
    return this.#typed.command
  }

  has(flag: string): boolean {
    return this.#typed.flags.has(flag)
  }

  /** Returns the parameter at this place; `''` when it was omitted. */
  parameter(at: number): string {
    return asPlaceholder(this.#syntax.parameters[at], this.#typed.parameters[at] ?? '')
  }

  /** Returns all parameters from this place on. */
  parameters(from: number): readonly string[] {
    return this.#typed.parameters.slice(from)
  }

  text(flag: string): string | undefined {
    return this.texts(flag).at(-1)
  }

  /** Returns all values of an option that was repeated. */
  texts(flag: string): readonly string[] {
    return (this.#typed.flags.get(flag) ?? []).map((text) => asPlaceholder(this.#syntax.flags[flag]?.value, text))
  }

  /** Reads a field from an option, or from the parameter at a place. */
  read<Value>(from: string | number, { read, placeholder }: Field<Value>): Value {
    const [name, texts] =
      typeof from === 'number'
        ? [this.#syntax.parameters[from] ?? '', this.parameters(from).slice(0, 1)]
        : [`--${from}`, placeholder === undefined ? [String(this.has(from))] : this.texts(from)]
    return read({
      name,
      texts,
      isTyped: true,
      wrong: (rule, text) => this.wrong(`${name} must be ${rule}, got '${text}'`),
    })
  }

  /** Returns the value of an option that accepts only these words. */
  choice<Word extends string>(flag: string, words: readonly Word[]): Word | undefined {
    return this.read(flag, optionalChoice('', words))
  }

  /** Reads the value of an option as texts that are separated by commas, and removes the blanks around them. */
  list(flag: string): string[] | undefined {
    return this.text(flag) === undefined ? undefined : splitList(this.text(flag) ?? '')
  }

  count(flag: string, least = 0): number | undefined {
    return this.read(flag, optionalInteger('', least))
  }

  counts(flag: string, least = 0): number[] | undefined {
    return this.list(flag)?.map((text) => {
      if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text)
      throw this.wrong(`--${flag} must be integers of at least ${least}, separated by commas, got '${text}'`)
    })
  }

  milliseconds(flag: string, least = 1): number | undefined {
    return this.read(flag, duration('', least))
  }

  /** Reads the value of an option as a date and time, in milliseconds since 1970. */
  time(flag: string): number | undefined {
    return this.read(flag, time(''))
  }

  readLevel(flag: string): Reading['read'] {
    const text = this.text(flag)
    if (text === undefined || text === 'linearizable' || text === 'local') return text
    const maxStaleness = parseDuration(text)
    if (maxStaleness !== undefined) return { maxStaleness }
    throw this.wrong(`--${flag} must be 'linearizable', 'local' or the greatest age, such as 500ms, got '${text}'`)
  }

  wrong(message: string): UsageError {
    return new UsageError(message, this.#syntax.name)
  }
}

/** Checks the words of a command line that follow the command's name. */
export function parseCommandLine(command: Syntax, words: readonly string[]): CommandLine {
  const flags = new Map<string, string[]>()
  const parameters: string[] = []
  const end = command.takesCommand === true ? words.indexOf('--') : -1
  const { tokens } = parseArgs({
    args: end === -1 ? [...words] : words.slice(0, end),
    // The strict mode refuses a negative number, as in `--by -2`, and suggests no name for an unknown option.
    strict: false,
    allowPositionals: true,
    tokens: true,
    options: parseOptions(command),
  })
  for (const token of tokens) {
    if (token.kind === 'positional') parameters.push(token.value)
    if (token.kind === 'option') flags.set(token.name, [...(flags.get(token.name) ?? []), ...flagValue(command, token)])
  }
  checkParameters(command, parameters)
  if (end === words.length - 1 && end !== -1) throw new UsageError(`-- must be followed by a command`, command.name)
  return new CommandLine(command, { flags, parameters, command: end === -1 ? [] : words.slice(end + 1) })
}

type ParseOptions = Record<string, { type: 'string' | 'boolean'; short?: string }>

function parseOptions(command: Syntax): ParseOptions {
  const options: ParseOptions = {}
  for (const [name, { value, short }] of Object.entries(command.flags)) {
    options[name] = { type: value === undefined ? 'boolean' : 'string', ...defined({ short }) }
  }
  return options
}

interface OptionToken {
  readonly name: string
  readonly rawName: string
  readonly value?: string | undefined
}

/** Returns the value of an option in a list, which is empty for an option that takes no value. */
function flagValue(command: Syntax, { name, rawName, value }: OptionToken): readonly string[] {
  const { flags } = command
  const flag: Flag | undefined = Object.hasOwn(flags, name) ? flags[name] : undefined
  if (flag === undefined) {
    const known = Object.keys(command.flags).map((each) => `--${each}`)
    const hint = rawName.startsWith('--') ? '' : '; put -- before a value that begins with -'
    throw new UsageError(`${unknownName(`'${command.name}' has no option`, rawName, known)}${hint}`, command.name)
  }
  if (flag.value === undefined && value !== undefined) throw new UsageError(`${rawName} takes no value`, command.name)
  if (flag.value === undefined) return []
  if (value === undefined || value === '') throw new UsageError(`${rawName} needs a value: ${flag.value}`, command.name)
  return [value]
}

function checkParameters(command: Syntax, given: readonly string[]): void {
  const missing = command.parameters.slice(given.length).find((parameter) => !parameter.startsWith('['))
  if (missing !== undefined) {
    throw new UsageError(
      `'${command.name}' needs ${command.parameters.join(' ')}, but ${missing} is missing`,
      command.name,
    )
  }
  const extra = given[command.parameters.length]
  if (extra !== undefined && command.parameters.at(-1)?.endsWith('…]') !== true) {
    const takes = command.parameters.length === 0 ? 'no parameters' : command.parameters.join(' ')
    const hint = command.takesCommand === true ? 'put -- before a command' : 'quote texts that contain blanks'
    throw new UsageError(`'${command.name}' takes ${takes}; '${extra}' is one too many (${hint})`, command.name)
  }
}
