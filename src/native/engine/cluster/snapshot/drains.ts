/** Notices groups whose backlog is being worked off: a snapshot would copy messages that are about to be deleted. */

import type { Clock, Millis } from '../../../../base/time.ts'
import type { LogIndex } from '../../protocol/core.ts'

/** The parts of a group that tell whether its backlog shrinks. */
export interface Backlogged {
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
