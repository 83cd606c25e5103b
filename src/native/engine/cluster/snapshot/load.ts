/** Measures groups and their load for the snapshotter, and contains a failed write. */

import { isTroupeError } from '../../../../base/error.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { Clock, Millis } from '../../../../base/time.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { isDamagedBlock } from '../../records/cold-store.ts'
import type { Group } from '../group/group.ts'

export function isRunning({ failure, isStopped }: Group): boolean {
  return failure === undefined && !isStopped
}

export function logBytesOf(groups: ReadonlyMap<GroupId, Group>): number {
  let bytes = 0
  for (const { core } of groups.values()) bytes += core.bytes(0, core.last.index)
  return bytes
}

/** The size of the large payloads of a group, which a peer gets after the snapshot. */
export function pieceBytesOf({ machine }: Group): number {
  let bytes = 0
  for (const { length } of machine.pieces()) bytes += length
  return bytes
}

/** Returns the size of the node's log, plus one for each read. `TimeSlices` counts a node as busy while this grows. */
export function activityOf(groups: ReadonlyMap<GroupId, Group>): number {
  let activity = logBytesOf(groups)
  for (const { readCount } of groups.values()) activity += readCount
  return activity
}

/**
 * Writes the state of a machine by this function. Returns undefined if the function fails, because such a failure stops
 * only this group.
 */
export function writable<Part>(group: Group, write: () => Part): Part | undefined {
  try {
    return write()
  } catch (error) {
    if (isTroupeError(error) && !isDamagedBlock(error)) throw error
    group.fail('its snapshot cannot be written', error)
    return undefined
  }
}

/** The parts of a group that tell whether its backlog shrinks. */
interface Backlogged {
  readonly applied: { readonly index: LogIndex }
  readonly core: { readonly first: { readonly index: LogIndex }; bytes(after: LogIndex, upTo: LogIndex): number }
  readonly machine: { readonly backlogBytes: number }
}

interface Look {
  readonly at: Millis
  readonly index: LogIndex
  readonly backlog: number
}

/**
 * A group drains while its backlog shrinks by more than its log grows. So waiting for the end of a drain adds at most the
 * size of the backlog to the log.
 */
export class Drains<Group extends Backlogged> {
  readonly #clock: Clock
  readonly #everyMs: Millis
  readonly #looks = new WeakMap<Group, Look>()
  readonly #draining = new Set<Group>()

  /** @param everyMs how often the backlog of a group is compared with the one before */
  constructor(clock: Clock, everyMs: Millis) {
    this.#clock = clock
    this.#everyMs = everyMs
  }

  isDraining(group: Group): boolean {
    const at = this.#clock.now()
    const last = this.#looks.get(group)
    if (last !== undefined && at - last.at < this.#everyMs / 2) return this.#draining.has(group)
    const { core, applied, machine } = group
    const look = { at, index: applied.index, backlog: machine.backlogBytes }
    this.#looks.set(group, look)
    const isKnown = last !== undefined && last.index >= core.first.index && last.index < look.index
    if (isKnown && last.backlog - look.backlog > core.bytes(last.index, look.index)) this.#draining.add(group)
    else this.#draining.delete(group)
    return this.#draining.has(group)
  }

  /** Returns the groups that have stopped draining. They may be idle now, so that nobody else asks about them. */
  ended(): readonly Group[] {
    return [...this.#draining].filter((group) => !this.isDraining(group))
  }
}

/** The log must have grown slowly for so long. */
const IDLE_MS: Millis = 5000

/** Notices when a node has few writes, so that it can take snapshots that are not due yet. */
export class IdleWait {
  readonly #clock: Clock
  readonly #bytesOfSecond: number
  /** The groups that wait until the node is idle. */
  readonly #waiting = new Set<GroupId>()
  /** The beginning of the present measurement; undefined while no group waits. */
  #since: { readonly at: Millis; readonly logBytes: number } | undefined
  #isOn = false

  /** @param bytesOfSecond how fast the log may grow on an idle node */
  constructor(clock: Clock, bytesOfSecond: number) {
    this.#clock = clock
    this.#bytesOfSecond = bytesOfSecond
  }

  /** Lets a group wait until the node is idle. */
  add(group: GroupId): void {
    this.#waiting.add(group)
  }

  /**
   * Returns a waiting group if the node is idle. That group waits no longer.
   *
   * @param loggedBytes returns how many bytes the node has logged so far
   */
  next(loggedBytes: () => number): GroupId | undefined {
    const [group] = this.#waiting
    if (group === undefined) {
      this.#since = undefined
      this.#isOn = false
      return
    }
    this.#measure(loggedBytes())
    if (!this.#isOn) return
    this.#waiting.delete(group)
    return group
  }

  #measure(logBytes: number): void {
    const at = this.#clock.now()
    const since = this.#since ?? { at, logBytes }
    const isBusy = logBytes - since.logBytes > (this.#bytesOfSecond * Math.max(at - since.at, IDLE_MS)) / 1000
    const isOver = isBusy || at - since.at >= IDLE_MS
    if (isOver) this.#isOn = !isBusy
    this.#since = isOver ? { at, logBytes } : since
  }
}
