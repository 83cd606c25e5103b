/**
 * Marks the names of maps whose shards have intervals of keys, so that every node and client recognises them. No
 * placement of an application can have the names of these placements, and they never change, because stored data has
 * them.
 */

/** The placement of a map that is sharded by ranges. */
export const RANGE_PLACEMENT = '+range'
/** The placement of a map that is sharded by the directory of tenants. */
export const DIRECTORY_PLACEMENT = '+directory'
/** The placement of a map that is sharded by ranges of its keys' hashes. */
export const HASH_RANGE_PLACEMENT = '+hash-range'
const HASH_RANGE_MARK: string = `@${HASH_RANGE_PLACEMENT}`
const RANGE_MARK: string = `@${RANGE_PLACEMENT}`
const DIRECTORY_MARK: string = `@${DIRECTORY_PLACEMENT}`

/** The full name of a map whose keys are sharded by ranges. */
export function rangedName(name: string): string {
  return `${name}${RANGE_MARK}`
}

/** The full name of a map whose keys are sharded by their tenants. */
export function directoryName(name: string): string {
  return `${name}${DIRECTORY_MARK}`
}

/** The full name of a map whose keys are sharded by ranges of their hashes. */
export function hashRangedName(name: string): string {
  return `${name}${HASH_RANGE_MARK}`
}

/** Whether a map stores its keys behind the numbers of their slots; see `hash-range.ts`. */
export function isHashRanged(map: string): boolean {
  return hasMark(map, HASH_RANGE_MARK)
}

/** Whether the shards of a map have intervals of keys. */
export function isRanged(map: string): boolean {
  return hasMark(map, RANGE_MARK) || isDirectory(map) || isHashRanged(map)
}

/** Whether each key of a map begins with its tenant. */
export function isDirectory(map: string): boolean {
  return hasMark(map, DIRECTORY_MARK)
}

/** Compares one character first, because every call of a map comes here, and `endsWith` is slow. */
function hasMark(map: string, mark: string): boolean {
  const at = map.length - mark.length
  return at >= 0 && map[at] === '@' && map.endsWith(mark)
}
