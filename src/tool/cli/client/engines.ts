/** Reads `--engine` and TROUPE_ENGINE, which name other engines than a cluster of Troupe's nodes. */

import { namesOtherEngine } from '../../../api/runtime/options.ts'
import { unknownName } from '../../../base/argument.ts'
import type { ConnectOptions, FacetDriver } from '../../../contract/contract.ts'
import type { FacetDrivers } from '../../../contract/middleware/combined.ts'
import type { Terminal } from '../line/command.ts'
import type { CommandLine } from '../line/command-line.ts'
import { driverOfUrl } from './engine-url.ts'

type Kind = keyof FacetDrivers

/** The engines that a command uses. */
export interface NamedEngines {
  /** Each address as it was given: `URL` or `KIND=URL`. */
  readonly words: readonly string[]
  /** The address for all kinds of data that have none of their own. */
  readonly main: string | undefined
  readonly kinds: ReadonlyMap<Kind, string>
  /** Whether the other kinds of data belong to a cluster of Troupe's nodes. */
  readonly hasNodes: boolean
}

/** The option of `open` for some engines. */
export type EngineOptions = { readonly driver: FacetDriver } | { readonly drivers: FacetDrivers }

const KINDS: readonly Kind[] = ['maps', 'queues', 'topics', 'locks']
/** The commands that take part like an application while they run: they also fire schedules and end old leases. */
const WORKING: ReadonlySet<string> = new Set(['queue work', 'lock', 'bench'])
/** Matches the other commands that can give an empty engine its first data. */
const ADDING =
  /^(map (set|set-many|increment|get-and-set)|transaction|rate take|queue send|schedule set|topic publish|workflow start|import \w+)$/

/** Undefined if the command uses only Troupe's own engine. An option takes precedence over both variables. */
export function enginesOf(line: CommandLine, { environment }: Terminal): NamedEngines | undefined {
  const variable = environment.TROUPE_ENGINE ?? ''
  const isInherited = !line.has('engine') && !line.has('connect') && namesOtherEngine(variable)
  const words = isInherited ? variable.trim().split(/\s+/) : line.texts('engine')
  if (words.length === 0) return undefined
  const named = new Map<Kind | undefined, string>()
  for (const word of words) {
    const [, name, url = ''] = /^(?:(\w+)=)?(.*)$/s.exec(word) ?? []
    const kind = KINDS.find((each) => each === name)
    if (name !== undefined && kind === undefined) throw line.wrong(unknownName('there is no kind of data', name, KINDS))
    if (named.has(kind))
      throw line.wrong(`two engines are named for ${kind ?? 'all data'}: write KIND=URL, such as topics=kafka://…`)
    named.set(kind, url)
  }
  const main = named.get(undefined)
  const hasConnect = line.has('connect') || (Boolean(environment.TROUPE_CONNECT) && (isInherited || main === undefined))
  if (main !== undefined && hasConnect) {
    const both = isInherited ? 'TROUPE_ENGINE and TROUPE_CONNECT' : '--engine and --connect'
    throw line.wrong(`${both} both name the place of all data: give only --engine or --connect`)
  }
  const kinds = new Map(KINDS.flatMap((kind) => (named.has(kind) ? [[kind, named.get(kind) ?? ''] as const] : [])))
  return { words, main, kinds, hasNodes: hasConnect }
}

/** Makes the drivers, which have not connected yet. They change only as much as the command must. */
export async function engineOptions({ main, kinds }: NamedEngines, command: string): Promise<EngineOptions> {
  const maintains = WORKING.has(command)
  const prepares = maintains || ADDING.test(command)
  const made = new Map<string | undefined, FacetDriver>()
  for (const url of new Set([...(main === undefined ? [] : [main]), ...kinds.values()])) {
    const driver = await driverOfUrl(url)
    const connect = async (options: ConnectOptions): Promise<void> =>
      driver.connect?.({ ...options, prepares, maintains })
    made.set(url, { ...driver, connect, getsRelayed: prepares })
  }
  const driver = made.get(main)
  if (driver !== undefined && kinds.size === 0) return { driver }
  const named = KINDS.filter((kind) => kinds.has(kind) || driver?.[kind] !== undefined)
  return { drivers: Object.fromEntries(named.map((kind) => [kind, made.get(kinds.get(kind) ?? main)])) }
}
