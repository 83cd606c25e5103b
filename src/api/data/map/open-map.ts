/** Returns the handle that fits the definition of a map. */

import type { Crdt } from '../crdt/crdt.ts'
import { CachedMapHandle, type CachedParts } from './cached-handle.ts'
import { CrdtHandle, EventualHandle, KeepBothHandle } from './eventual-handle.ts'
import type { CrdtMapDefinition, EventualMapDefinition, KeepBothMapDefinition } from './eventual-map.ts'
import type { MapDefinition, PaxosMapDefinition } from './map.ts'
import { MapHandle } from './map-handle.ts'
import { PaxosHandle } from './paxos-handle.ts'

export type AnyMapDefinition =
  | MapDefinition<unknown>
  | EventualMapDefinition<unknown>
  | KeepBothMapDefinition<unknown>
  | CrdtMapDefinition<unknown, unknown>
  | PaxosMapDefinition<unknown>

export function openMap(definition: AnyMapDefinition, parts: CachedParts): object {
  if ('consensus' in definition) return new PaxosHandle(definition, parts)
  if (definition.consistency === 'strong') {
    const { cache } = definition
    const isCached = cache !== undefined && parts.driver.maps.changedKeys !== undefined
    return isCached ? new CachedMapHandle(definition, cache, parts) : new MapHandle(definition, parts)
  }
  if (definition.merge === 'keep-both') return new KeepBothHandle(definition as KeepBothMapDefinition<unknown>, parts)
  return typeof definition.merge === 'object'
    ? new CrdtHandle(definition as { merge: Crdt<unknown, unknown> } & CrdtMapDefinition<unknown, unknown>, parts)
    : new EventualHandle(definition as EventualMapDefinition<unknown>, parts)
}
