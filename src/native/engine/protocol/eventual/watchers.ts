/** Tells watches how the values of a replica's keys change. Changes that no reader could notice are left out. */

import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { isInRange } from '../../../../base/key/key-order.ts'
import type { KeyChange } from '../../../../contract/model/eventual/change-feed.ts'
import { type EventualItem, isDeadline } from '../../../../contract/model/eventual/item.ts'
import type { Selection } from '../../../../contract/model/eventual/page.ts'
import type { Entry } from './entries.ts'
import { mapIn, type Name } from './name.ts'
import { shownItems } from './shown.ts'

export interface Watcher extends Omit<Selection, 'isContested'> {
  /** The values of the change are valid only during the call. */
  changed(change: KeyChange): void
}

/** The items of a key at a time. */
interface State extends Pick<Entry, 'items' | 'bytes'> {
  readonly at: Stamp
}

export class Watchers {
  readonly #maps = new Map<string, Set<Watcher>>()
  /** The map of the last change, which the next one probably has, too. */
  #map = ''

  /** Adds a watcher. Returns the function that removes it. */
  add(watcher: Watcher): () => void {
    const { map } = watcher
    const watchers = (this.#maps.get(map) ?? new Set()).add(watcher)
    this.#maps.set(map, watchers)
    return () => {
      if (watchers.delete(watcher) && watchers.size === 0) this.#maps.delete(map)
    }
  }

  has(map: string): boolean {
    return this.#maps.has(map)
  }

  /** Like `has`, for the map of a name. */
  hasMapOf(name: Name): boolean {
    if (this.#maps.size === 0) return false
    this.#map = mapIn(name, this.#map)
    return this.has(this.#map)
  }

  /** @param ending the type of the change if the key has no value afterwards */
  tell({ map, key }: Pick<Entry, 'map' | 'key'>, before: State, after: State, ending: 'delete' | 'expired'): void {
    for (const watcher of this.#maps.get(map) ?? []) {
      if (!isInRange(key, watcher.from, watcher.until)) continue
      const items = shownItems(after, after.at, watcher.isNewest)
      if (isSame(shownItems(before, before.at, watcher.isNewest), items)) continue
      watcher.changed({ type: items.length === 0 ? ending : 'set', key, items })
    }
  }
}

function isSame(before: readonly EventualItem[], after: readonly EventualItem[]): boolean {
  return before.length === after.length && before.every((item, at) => isSameItem(item, after[at]))
}

function isSameItem(one: EventualItem, other: EventualItem | undefined): boolean {
  if (one.kind !== other?.kind) return false
  if (isDeadline(one)) return one.stamp === other.stamp
  return one.life === other.life && one.number === other.number && one.count === other.count
}
