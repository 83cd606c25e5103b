/** Gives the commands of a cluster the option `--engine`, and says what each of them does on an engine without nodes. */

import { TroupeError } from '../../../base/error.ts'
import { profileOf } from '../../../contract/convention/profile.ts'
import { combineDrivers } from '../../../contract/middleware/combined.ts'
import { askAndClose, openEngines } from '../client/client-command.ts'
import { enginesOf } from '../client/engines.ts'
import type { Command, Terminal } from '../line/command.ts'
import type { CommandLine, Flag } from '../line/command-line.ts'
import type { Result } from '../line/result.ts'
import { engineDoctor, engineStatus, engineTop, type OnEngine } from './observe/engine-commands.ts'

const ENGINE_FLAG: Flag = { value: '[KIND=]URL', help: 'another engine; default TROUPE_ENGINE', isCommon: true }

const OWN_TOOLS = 'the engine has its own tools for its servers'
/** The commands that need nodes, by their first word, each with the way to do without. */
const FOR_NODES: readonly (readonly [commands: RegExp, remedy: string])[] = [
  [/^(members|leave|replace|activate|transfer|plan|drill)\b/, OWN_TOOLS],
  [/^(where|split|merge|resize|place|placements)\b/, 'the engine places its data by itself'],
  [/^(backup|restore)\b/, "use the backups of the engine, or 'troupe export' and 'troupe import'"],
  [/^log\b/, 'each program writes its own log'],
  [/^traces?\b/, 'see the traces in the console of a program with the option `http`'],
]

const REPLACED: ReadonlyMap<string, (on: OnEngine, line: CommandLine, terminal: Terminal) => Promise<Result>> = new Map(
  [
    ['status', engineStatus],
    ['doctor', engineDoctor],
    ['top', engineTop],
  ],
)

/** Returns a command that does not connect to a cluster as it is. */
export function onEngines(command: Command): Command {
  const { name, flags } = command
  if (flags.connect === undefined) return command
  const run: Command['run'] = (line, terminal) => {
    const engines = enginesOf(line, terminal)
    if (engines === undefined || engines.hasNodes) return command.run(line, terminal)
    const [, remedy] = FOR_NODES.find(([commands]) => commands.test(name)) ?? []
    if (remedy !== undefined) throw needsNodes(line, remedy)
    const replacement = REPLACED.get(name)
    if (replacement === undefined) return command.run(line, terminal)
    return openEngines(engines, line, terminal).then(({ client, options }) =>
      askAndClose(client, () => {
        const engine = profileOf('driver' in options ? options.driver : combineDrivers(options.drivers))
        return replacement({ client, engine }, line, terminal)
      }),
    )
  }
  return { ...command, flags: { ...flags, engine: ENGINE_FLAG }, run }
}

function needsNodes(line: CommandLine, remedy: string): TroupeError {
  const source = line.has('engine') ? '--engine' : 'TROUPE_ENGINE'
  const message = `'${line.name}' needs a cluster of Troupe's nodes, and ${source} names another engine: ${remedy}`
  return new TroupeError('UNSUPPORTED', message, { details: { facet: 'nodes' } })
}
