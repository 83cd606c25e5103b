/** Namesakes are maps with the same short name and different keys. Mostly a changed definition has made them. */

import type { CallOptions } from '../../../contract/contract.ts'
import {
  type Converting,
  convertCommand,
  fullWords,
  isOwnMap,
  isSameMap,
  type MapIdentity,
  mapWords,
  readTopic,
  shortName,
} from './catalogue.ts'
import type { MapLister } from './find-map.ts'

/** The code of the warning about namesakes that both have keys. */
export const HIDDEN_KEYS = 'HIDDEN_KEYS'
/** The most names that a report has. */
const MOST_PROBLEMS = 20

export interface NameProblem {
  readonly code: typeof HIDDEN_KEYS | 'CONVERTING'
  readonly message: string
}

export function byShortName<Named extends MapIdentity>(maps: readonly Named[]): ReadonlyMap<string, readonly Named[]> {
  return Map.groupBy(maps, ({ name }) => shortName(name))
}

/**
 * Returns the maps whose keys a program does not see with this definition.
 *
 * @param namesakes the maps of its name that have keys
 * @param accepted the maps that share the name on purpose
 */
export function hiddenBy(
  map: MapIdentity,
  namesakes: readonly MapIdentity[],
  accepted: readonly MapIdentity[],
): readonly MapIdentity[] {
  const isAccepted = (one: MapIdentity): boolean => accepted.some((other) => isSameMap(other, one))
  return namesakes.filter((other) => !isSameMap(other, map) && !(isAccepted(map) && isAccepted(other)))
}

export function hidingText(map: MapIdentity, hidden: readonly MapIdentity[]): string {
  const [from = map] = hidden
  const cause = `this program defines the map ${mapWords(map)}, and so does not see the keys of ${hidden.map(mapWords).join(' and ')}`
  const remedy = `Restore the former kind, sharding and placement, or move the keys with \`${convertCommand({ from, to: map })}\``
  return `${cause}. ${remedy}. ${acceptText(fullWords(map))}`
}

function acceptText(words: string): string {
  return `If the maps share their name on purpose, run \`troupe map accept ${words}\`.`
}

/** Finds the conversions that have not ended, and the names whose keys some program does not see. */
export async function findNameProblems(lister: MapLister, options: CallOptions): Promise<readonly NameProblem[]> {
  const [maps, accepted, converting] = await Promise.all([
    lister.cluster.maps(options),
    readTopic(lister, 'accepted', options),
    readTopic<Converting>(lister, 'converting', options),
  ])
  const conversions = Array.from(converting.values(), (entry): NameProblem => {
    const state = `the keys of ${mapWords(entry.from)} are moving to ${mapWords(entry.to)}, and calls on them wait or fail.`
    return { code: 'CONVERTING', message: `${state} If the command no longer runs, run \`${convertCommand(entry)}\`.` }
  })
  const hidings = [...byShortName(maps)].flatMap(([name, namesakes]): readonly NameProblem[] => {
    if (isOwnMap(name) || converting.has(name)) return []
    const message = problemOf(namesakes, accepted.get(name) ?? [])
    return message === undefined ? [] : [{ code: HIDDEN_KEYS, message }]
  })
  return [...conversions, ...hidings].slice(0, MOST_PROBLEMS)
}

function problemOf(namesakes: readonly MapIdentity[], accepted: readonly MapIdentity[]): string | undefined {
  const twin = namesakes.find((map) => hiddenBy(map, namesakes, accepted).length > 0)
  if (twin === undefined) return undefined
  const cause = `the maps ${namesakes.map(mapWords).join(' and ')} have the same name, and each definition sees only its own keys`
  return `${cause}. Move them to the present definition with \`troupe map convert\`. ${acceptText(shortName(twin.name))}`
}
