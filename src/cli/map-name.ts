/** Finds the map that a name on the command line means: `events` can be short for `events@+range`. */

import { unknownName } from '../base/argument.ts'
import { isTroupeError } from '../base/error.ts'
import { DIRECTORY_PLACEMENT, HASH_RANGE_PLACEMENT, isRanged, RANGE_PLACEMENT } from '../base/ranged-name.ts'
import { placeOf } from '../data/name.ts'
import { ALL_NAMESPACES, Namespace } from '../driver/namespace.ts'
import { callOptions, clientOptions } from './client-command.ts'
import type { Client, Terminal } from './command.ts'
import type { CommandLine } from './command-line.ts'

/** Marks the name of a map that is sharded by hash, so that it is not taken for a short name. */
const HASH_PLACEMENT = '+hash'
const SHARDINGS = [HASH_PLACEMENT, HASH_RANGE_PLACEMENT, RANGE_PLACEMENT, DIRECTORY_PLACEMENT]
/** How long to wait for the list of maps. The list needs all shards, but a command may need only one. */
const PATIENCE_MS = 2000

/** A map's name as a command has received it. */
export interface GivenMap {
  readonly name: string
  /** Whether the command writes or deletes keys. Such a command refuses a short name. */
  readonly isChanged: boolean
}

/** Returns the full name of a map. A name is short only if no map with keys has it, and a sharded map begins with it. */
export async function fullMapName(
  client: Client,
  line: CommandLine,
  terminal: Terminal,
  { name: given, isChanged }: GivenMap,
): Promise<string> {
  const { name, placement } = placeOf(given)
  if (placement === HASH_PLACEMENT) return name
  if (placement?.startsWith('+') === true && !isRanged(given))
    throw line.wrong(unknownName('there is no sharding', placement, SHARDINGS))
  if (placement !== undefined || (line.text('kind') ?? 'strong') !== 'strong') return given
  const names = await namesOfMaps(client, line, terminal)
  const sharded = names.filter((other) => isRanged(other) && placeOf(other).name === name).sort()
  const [first, second] = sharded
  if (first === undefined || names.includes(name)) return name
  if (second === undefined && !isChanged) return first
  throw line.wrong(
    `the map ${name} has no keys: write ${sharded.join(' or ')} if you mean that map, or ${name}@${HASH_PLACEMENT} for the empty one`,
  )
}

/** Returns the name that the cluster stores for a map, which begins with the namespace. */
export function storedMapName(map: string, line: CommandLine, terminal: Terminal): string {
  const { namespace = '' } = clientOptions(line, terminal)
  return namespace === ALL_NAMESPACES ? map : new Namespace(namespace).full(map)
}

/** Lists the maps with keys. Returns none if the cluster has no sharded maps, or cannot list them now. */
async function namesOfMaps(client: Client, line: CommandLine, terminal: Terminal): Promise<readonly string[]> {
  const options = { timeout: Math.min(PATIENCE_MS, callOptions(line).timeout ?? PATIENCE_MS) }
  let hasRanges = false
  try {
    hasRanges = (await client.status(options)).groups.some(({ from }) => from !== undefined)
    return hasRanges ? (await client.maps(options)).map(({ name }) => name) : []
  } catch (error) {
    if (!isTroupeError(error)) throw error
    if (hasRanges)
      terminal.printError(`troupe: cannot list the maps (${error.code}), so a sharded map needs its full name`)
    return []
  }
}
