/** Reads the changes of a map once for all watches of this program that are up to date. */

import { compareKeys } from '../../../base/key/key-order.ts'
import { Ranges } from '../../../base/key/range-tree.ts'
import { detached } from '../../../base/time.ts'
import type { JoinedSignal } from '../../../call/aborts.ts'
import type { Change, KeyRange } from '../../../contract/contract.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import type { Wakeup } from '../../shared/wakeup.ts'
import { topicOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'
import { type Position, readPage } from './change-pages.ts'

/** A watch for which more bytes wait is dropped, and reads by itself until it is up to date again. */
const MOST_BYTES = 1024 * 1024
/** About the bytes of a change without its key and value. */
const CHANGE_BYTES = 256

export interface Follower extends KeyRange {
  readonly wakeup: Wakeup
  /** The changes that the watch has not taken, and their size. */
  readonly changes: Change[]
  bytes: number
  /** The watch gets the changes after `start`, up to `end`. */
  start?: Position
  end?: Position
}

export class SharedReader {
  /** The followers that must check their own position. Each page wakes them. */
  readonly unchecked: Set<Follower> = new Set()
  readonly #parts: PostgresParts
  readonly #map: string
  readonly #over: JoinedSignal
  readonly #followers = new Set<Follower>()
  readonly #ranges = new Ranges<Follower>()
  /** The followers that have come during a read, which may leave their keys out. */
  #joining: Follower[] | undefined
  /** The smallest range with the keys of all followers. */
  #hull: KeyRange | undefined
  #position: Position
  #wakeup: Wakeup | undefined

  constructor(parts: PostgresParts, map: string, position: Position) {
    this.#parts = parts
    this.#map = map
    this.#position = position
    this.#over = parts.database.calls.follow(undefined)
  }

  get isOver(): boolean {
    return this.#over.signal.aborted
  }

  get position(): Position {
    return this.#position
  }

  /** Makes it read a page, although no change has been reported. */
  nudge(): void {
    this.#wakeup?.nudge()
  }

  add(follower: Follower): void {
    this.#followers.add(follower)
    this.#hull = undefined
    if (this.#joining === undefined) this.#admit(follower)
    else this.#joining.push(follower)
    if (this.#followers.size === 1) void detached(BACKGROUND_TIME.scheduler, () => this.#run())
  }

  drop(follower: Follower): void {
    if (!this.#followers.delete(follower)) return
    this.#ranges.delete(follower)
    this.unchecked.delete(follower)
    this.#hull = undefined
    follower.start ??= this.#position
    follower.end = this.#position
    follower.wakeup.wake()
    if (this.#followers.size === 0) this.#over.abort(undefined)
  }

  #admit(follower: Follower): void {
    follower.start = this.#position
    this.#ranges.add(follower)
    follower.wakeup.wake()
  }

  async #run(): Promise<void> {
    const { notifier } = this.#parts
    const { signal } = this.#over
    const follow = async (wakeup: Wakeup): Promise<void> => {
      this.#wakeup = wakeup
      while (!signal.aborted) {
        wakeup.clear()
        if (!(await this.#read())) continue
        await notifier.until(wakeup, [{ kind: 'map', name: this.#map, numbers: [this.#position.after] }], signal)
      }
    }
    // After a failure, each watch reads by itself, and so learns the error.
    await notifier.during(topicOf('map', this.#map), follow).catch(() => {})
    for (const follower of this.#followers) this.drop(follower)
    this.#over.release()
  }

  /** Resolves with whether it has read all changes. */
  async #read(): Promise<boolean> {
    this.#joining = []
    this.#hull ??= Array.from<KeyRange>(this.#followers).reduce(hullOf)
    const keys = { map: this.#map, from: this.#hull.from, until: this.#hull.until }
    const { changes, next, isQuiet } = await readPage(this.#parts.database, keys, this.#position, this.#over.signal)
    const served = new Set<Follower>()
    for (const change of changes) {
      this.#ranges.at(change.key, (follower) => {
        served.add(follower)
        follower.changes.push(change)
        follower.bytes += CHANGE_BYTES + change.key.length + (change.type === 'set' ? change.value.length : 0)
      })
    }
    this.#position = next
    for (const follower of this.#joining) if (this.#followers.has(follower)) this.#admit(follower)
    this.#joining = undefined
    for (const follower of served) {
      if (follower.bytes > MOST_BYTES) this.drop(follower)
      else follower.wakeup.wake()
    }
    for (const follower of this.unchecked) follower.wakeup.wake()
    return isQuiet
  }
}

function hullOf(one: KeyRange, other: KeyRange): KeyRange {
  const isLonger = one.until === '' || (other.until !== '' && compareKeys(one.until, other.until) > 0)
  return { from: compareKeys(one.from, other.from) < 0 ? one.from : other.from, until: (isLonger ? one : other).until }
}
