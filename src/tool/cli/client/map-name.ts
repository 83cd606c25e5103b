/** Finds the map that a name on the command line means: `events` can be short for `events@+range`. */

import { HASH_PLACEMENT, type ListedMap, type MapLister, mapsNamed } from '../../../api/data/map/map-kind.ts'
import { placeOf } from '../../../api/data/name.ts'
import { unknownName } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import { DIRECTORY_PLACEMENT, HASH_RANGE_PLACEMENT, isRanged, RANGE_PLACEMENT } from '../../../base/key/ranged-name.ts'
import { ALL_NAMESPACES, Namespace } from '../../../contract/convention/namespace.ts'
import type { Client, Terminal } from '../line/command.ts'
import type { CommandLine } from '../line/command-line.ts'
import { callOptions, clientOptions } from './client-command.ts'

const SHARDINGS = [HASH_PLACEMENT, HASH_RANGE_PLACEMENT, RANGE_PLACEMENT, DIRECTORY_PLACEMENT]

/** A map's name as a command has received it. */
export interface GivenMap {
  readonly name: string
  /** Whether the command writes or deletes keys. Such a command refuses a short name. */
  readonly isChanged: boolean
}

/** Returns the full name of a map. A name is short only if no map with keys has it, and another map begins with it. */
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
  const namesakes = (await namesakesOf(client, line, terminal, name)).filter(
    ({ kind }) => kind === 'strong' || !line.has('kind'),
  )
  const [first, second] = namesakes
  if (first === undefined) return name
  if (second === undefined && first.kind === 'strong' && !isChanged) return first.name
  const meant = namesakes.map((map) => (map.kind === 'strong' ? map.name : `${map.name} --kind ${map.kind}`))
  throw line.wrong(
    `the map ${name} has no keys: write ${meant.join(' or ')} if you mean that map, or ${name}@${HASH_PLACEMENT} for the empty one`,
  )
}

/** Returns the name that the cluster stores for a map, which begins with the namespace. */
export function storedMapName(map: string, line: CommandLine, terminal: Terminal): string {
  const { namespace = '' } = clientOptions(line, terminal)
  return namespace === ALL_NAMESPACES ? map : new Namespace(namespace).full(map)
}

/** Returns none if the cluster cannot list its maps now. */
async function namesakesOf(
  client: Client,
  line: CommandLine,
  terminal: Terminal,
  name: string,
): Promise<readonly ListedMap[]> {
  try {
    const lister: MapLister = { map: (definition) => client.map(definition), maps: (call) => client.cluster.maps(call) }
    return await mapsNamed(lister, name, callOptions(line))
  } catch (error) {
    if (!isTroupeError(error)) throw error
    if (isTroupeError(error, 'NO_QUORUM', 'TIMEOUT'))
      terminal.printError(`troupe: cannot list the maps (${error.code}), so ${name} means the plain map of this name`)
    return []
  }
}
