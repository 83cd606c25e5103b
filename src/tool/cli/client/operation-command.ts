/** Makes a command of an operation. */

import { defined } from '../../../base/argument.ts'
import type { Fields } from '../../operation/field.ts'
import { type Operation, type Perform, performer } from '../../operation/operation.ts'
import type { Client, Command, Terminal } from '../line/command.ts'
import type { CommandLine, Flags } from '../line/command-line.ts'
import { flagName, flagsOf } from '../line/option-flag.ts'
import type { Results } from '../line/result.ts'
import { CLIENT_FLAGS, callOptions, onCluster, UNTIMED_FLAGS } from './client-command.ts'

/** Tells how a command finds the subject of an operation. */
export interface Target<Subject> {
  readonly flags?: Flags
  readonly open: (use: (subject: Subject, line: CommandLine, terminal: Terminal) => Results) => Command['run']
}

export const ON_CLUSTER: Target<Client> = { open: onCluster }

export function onSubject<Subject>(
  find: (client: Client, line: CommandLine) => Subject | Promise<Subject>,
): Target<Subject> {
  return { open: (use) => onCluster(async (client, line, terminal) => use(await find(client, line), line, terminal)) }
}

interface Facts<Input, Use> extends Pick<Command, 'name' | 'parameters' | 'examples' | 'notes' | 'awaits'> {
  /** The parameter or option of a field, if its name is another one, as in `{ from: 'STEP', newId: 'id' }`. */
  readonly names?: { readonly [Name in keyof Input]?: string }
  /** The options that only the command has. */
  readonly flags?: Flags
  /** Whether the command has no `--timeout`. */
  readonly isUntimed?: true
  /** The least value of an option `--limit` that only the command has. Default: 1. */
  readonly leastLimit?: 0
  /** Checks the command line before the command connects. */
  readonly check?: (line: CommandLine, terminal: Terminal) => unknown
  readonly run: (use: Use) => Results
}

export interface Use<Subject, Input, Act> {
  readonly subject: Subject
  readonly input: Input
  readonly perform: Act
  readonly line: CommandLine
  readonly terminal: Terminal
}

/** A field is a parameter if the command has one of its name, such as `KEY` for `key`. The others become options. */
export function commandOf<Subject, Input, Output, More>(
  operation: Operation<NoInfer<Subject>, Input, Output, More>,
  target: Target<Subject>,
  facts: Facts<NoInfer<Input>, Use<Subject, Input, Perform<Input, Output, More>>>,
): Command {
  const { names, flags, isUntimed, leastLimit = 1, check, run, ...page } = facts
  const placed = Object.entries(operation.fields as Fields).map(([name, field]) => {
    const word = names?.[name as keyof Input]
    const parameter = word ?? name.toUpperCase()
    const at = page.parameters.findIndex((each) => each === parameter || each === `[${parameter}]`)
    return { name, field, at, flag: word ?? flagName(name) }
  })
  const options = placed.filter(({ at }) => at < 0)
  const needed = options.filter(({ field }) => field.isRequired).map(({ flag }) => flag)
  const shared = flagsOf(Object.fromEntries(options.map(({ flag, field }) => [flag, field])))
  return {
    ...page,
    summary: operation.summary,
    operations: [operation],
    flags: { ...shared, ...flags, ...target.flags, ...(isUntimed ? UNTIMED_FLAGS : CLIENT_FLAGS) },
    run: (line, terminal) => {
      if (!needed.every((flag) => line.has(flag)))
        throw line.wrong(`'${line.name}' needs --${needed.join(' and --')}, as in: ${page.examples[0]?.[0]}`)
      check?.(line, terminal)
      // Refuse a wrong `--limit` before the command connects.
      if (flags?.limit !== undefined) line.count('limit', leastLimit)
      const input = defined(
        Object.fromEntries(placed.map(({ name, field, at, flag }) => [name, line.read(at < 0 ? flag : at, field)])),
      )
      const call = callOptions(line)
      const use = (subject: Subject): Results =>
        run({ subject, input: input as Input, perform: performer(operation, subject, input, call), line, terminal })
      return target.open(use)(line, terminal)
    },
  }
}

/** The option and the check of a command that deletes for good. */
export const CONFIRMED: Pick<Facts<never, never>, 'flags' | 'check'> = {
  flags: { yes: { help: 'confirm the deletion (required)' } },
  check: (line) => {
    if (!line.has('yes')) throw line.wrong(`'${line.name}' cannot be undone: confirm it with --yes`)
  },
}
