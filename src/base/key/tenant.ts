/** In maps that are sharded by the directory, each key begins with its tenant and a slash, such as `acme/cart-1`. */

import type { KeyInterval, KeyPoint } from './key-interval.ts'
import { DIRECTORY_PLACEMENT } from './ranged-name.ts'

const END = '/'
/** The character after the slash, which is greater than all keys of a tenant. */
const AFTER_END = '0'

/** The tenant of a key; undefined for a key without one. */
export function tenantOf(key: string): string | undefined {
  const end = key.indexOf(END)
  return end > 0 ? key.slice(0, end) : undefined
}

export function isTenant(name: string): boolean {
  return name !== '' && !name.includes(END)
}

/** The keys of a tenant in all maps that are sharded by the directory. */
export function intervalOfTenant(tenant: string): KeyInterval {
  const map = DIRECTORY_PLACEMENT
  return { from: { map, key: `${tenant}${END}` }, until: { map, key: `${tenant}${AFTER_END}` } }
}

/** The nearest point that does not lie between two keys of a tenant: this one, or the beginning of its tenant. */
export function outsideTenants(point: KeyPoint): KeyPoint {
  const tenant = point.map === DIRECTORY_PLACEMENT ? tenantOf(point.key) : undefined
  return tenant === undefined ? point : intervalOfTenant(tenant).from
}
