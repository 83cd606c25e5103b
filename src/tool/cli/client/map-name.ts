/** Finds the map that a name on the command line means: `events` can be short for `events@+range`. */

import { isSameMap, type KnownMap, mapWords, shortName } from '../../../api/data/map/catalogue.ts'
import { HASH_PLACEMENT, mapsMeant, withLifetime } from '../../../api/data/map/find-map.ts'
import { mapOfKind } from '../../../api/data/map/map-kind.ts'
import type { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { ALL_NAMESPACES, Namespace } from '../../../contract/convention/namespace.ts'
import { KIND } from '../../operation/dataset.ts'
import type { Client, Terminal } from '../line/command.ts'
import type { CommandLine } from '../line/command-line.ts'
import { callOptions, clientOptions } from './client-command.ts'
import { nameHint } from './dataset.ts'

/** How long a command waits for the list of maps, if it needs it only for a note. */
const NOTE_MS: Millis = 500
/** How long it waits for the list after it has found nothing. */
const EMPTY_MS: Millis = 5000

/** A map's name as a command has received it. */
export interface NameOnLine {
  readonly name: string
  /** Whether the command writes keys, and so needs the `ttl` and `limit` of the map. */
  readonly isChanged: boolean
  /** Whether the command must fail if the map's `ttl` is unknown. */
  readonly needsTtl?: boolean
  /** Whether the command deletes all keys, and so needs the full name of a map with options. */
  readonly isCleared?: boolean
}

/** Returns the map that a name and `--kind` mean. Refuses a name that is ambiguous. */
export async function meantMap(
  client: Client,
  line: CommandLine,
  terminal: Terminal,
  { name, isChanged, isCleared, needsTtl = false }: NameOnLine,
): Promise<KnownMap> {
  // The full name of a map in another namespace is no name that programs could define.
  if (name.includes('~')) return { name, kind: line.read('kind', KIND) ?? 'strong' }
  const options = callOptions(line)
  const onUnlisted = ({ code }: TroupeError): void =>
    terminal.printError(`troupe: cannot list the maps (${code}), so ${name} means the plain map of this name`)
  const { maps, needsFullName } = await mapsMeant(
    client,
    { name, kind: line.read('kind', KIND), isCleared, onUnlisted },
    options,
  )
  const [map] = maps
  if (map !== undefined && maps.length === 1 && !needsFullName) {
    if (map.name === name && map.kind === 'strong' && !line.has('kind')) await noteNamesakes(client, terminal, name)
    return isChanged ? withLifetime(client, map, options, needsTtl) : map
  }
  const [choices, plain] = [maps.map(mapWords).join(' or '), `${name}@${HASH_PLACEMENT}`]
  throw line.wrong(
    needsFullName
      ? `the map ${name} has no keys: write ${choices} if you mean that map, or ${plain} for the empty one`
      : `several maps have the name ${name}: write ${choices}, or ${plain} for the plain one, which is empty`,
  )
}

/** Scripts rely on a short name for the plain map, so other maps of this name cause a note, and no refusal. */
async function noteNamesakes(client: Client, terminal: Terminal, name: string): Promise<void> {
  const all = await client.cluster.maps({ timeout: NOTE_MS }).catch(() => [])
  const others = all.filter((map) => shortName(map.name) === name && !isSameMap(map, { name, kind: 'strong' }))
  if (others.length === 0) return
  terminal.printError(
    `troupe: ${name} means the plain map here; for the other one write ${others.map(mapWords).join(' or ')}`,
  )
}

/** Says that a map has no keys at all, as after a slip in its name; undefined if it has some, or if that is unknown. */
export async function emptyMapNote(client: Client, map: KnownMap): Promise<string | undefined> {
  const options = { timeout: EMPTY_MS }
  try {
    const names = (await client.cluster.maps(options)).map(({ name }) => name)
    if (names.includes(map.name)) return undefined
    // The list lacks keys while they move to another shard.
    for await (const _ of mapOfKind(client, map).scan({ ...options, limit: 1 })) return undefined
    return `troupe: the map '${map.name}' has no keys; ${nameHint('map', map.name, names)}`
  } catch {
    return undefined
  }
}

/** Returns the name that the cluster stores for a map, which begins with the namespace. */
export function storedMapName(map: string, line: CommandLine, terminal: Terminal): string {
  const { namespace = '' } = clientOptions(line, terminal)
  return namespace === ALL_NAMESPACES ? map : new Namespace(namespace).full(map)
}
