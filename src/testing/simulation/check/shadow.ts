/**
 * Tests snapshots during a simulation: now and then a second machine, the *shadow*, loads a snapshot of a replica and
 * executes the same entries. Both must answer alike and reach the same state. Crashes alone would rarely find such
 * bugs.
 */

import { isTroupeError } from '../../../base/error.ts'
import type { Machine } from '../../../native/engine/machine/machine.ts'
import { SHARD_LIMITS, Shard, type ShardLimits } from '../../../native/engine/machine/shard/shard.ts'
import { digestOf } from '../../../native/engine/machine/shard/snapshot.ts'
import { BatchReader } from '../../../native/format/command/batch.ts'
import { stackOf } from '../world/stacks.ts'

/** The number of entries that a machine executes between two snapshots for its shadow. */
const SNAPSHOT_EVERY = 48
/** The number of entries after which a shadow is compared with its machine again, and dropped. */
const LIFE = 16

/** Wraps the methods of a machine, and reports each difference between it and its shadow. */
export class Shadow {
  readonly #machine: Machine
  readonly #limits: ShardLimits
  readonly #report: (broken: string) => void
  #twin: Shard | undefined
  #entries: number

  /** @param phase shifts the time of the snapshots, so that replicas of a group test different states */
  constructor(machine: Machine, phase: number, report: (broken: string) => void, limits: ShardLimits = SHARD_LIMITS) {
    this.#machine = machine
    this.#limits = limits
    this.#report = report
    this.#entries = phase % SNAPSHOT_EVERY
    const apply = machine.apply.bind(machine)
    const query = machine.query.bind(machine)
    const beginRestore = machine.beginRestore.bind(machine)
    machine.apply = (entry, reply) => {
      const replies: number[] = []
      this.#attempt(`to execute ${describe(entry)}`, () =>
        apply(entry, (position, answer) => {
          replies.push(position, answer[0] ?? 0)
          reply(position, answer)
        }),
      )
      this.#follow(entry, replies)
    }
    machine.query = (question, _answer, now) =>
      this.#attempt(`to answer query ${question[0]}`, () => query(question, undefined, now))
    machine.beginRestore = (adopt) => {
      this.#twin = undefined
      return beginRestore(adopt)
    }
  }

  #attempt<Result>(what: string, task: () => Result): Result {
    try {
      return task()
    } catch (error) {
      // The disk of the simulation may be full, which is no fault of the entry.
      if (isTroupeError(error, 'DISK_FAILED')) throw error
      this.#report(`a replica failed ${what}: ${error instanceof Error ? stackOf(error) : String(error)}`)
      throw error
    }
  }

  #follow(entry: Uint8Array, replies: readonly number[]): void {
    this.#entries++
    const age = this.#entries % SNAPSHOT_EVERY
    if (this.#twin !== undefined) this.#repeat(this.#twin, entry, replies)
    if (age === LIFE) this.#compare(`${LIFE} entries later`, this.#machine.digest())
    if (age === LIFE) this.#twin = undefined
    if (age === 0) this.#begin()
  }

  /** Loads a snapshot of the machine into an empty one. */
  #begin(): void {
    const twin = new Shard(this.#limits)
    const frozen = this.#machine.freeze()
    const chunks = [...frozen.chunks()]
    frozen.release()
    try {
      twin.restore(chunks)
    } catch (error) {
      this.#report(`a replica stored a state that cannot be loaded: ${String(error)}`)
      return
    }
    this.#twin = twin
    this.#compare('at once', digestOf(chunks))
  }

  #repeat(twin: Shard, entry: Uint8Array, expected: readonly number[]): void {
    const replies: number[] = []
    try {
      twin.apply(entry, (position, answer) => replies.push(position, answer[0] ?? 0))
    } catch (error) {
      this.#report(`a replica that had loaded a snapshot failed to execute ${describe(entry)}: ${String(error)}`)
    }
    const isSame = replies.length === expected.length && replies.every((value, at) => value === expected[at])
    if (isSame) return
    this.#report(
      `a replica that had loaded a snapshot answered ${replies.join(' ')} instead of ${expected.join(' ')} to ${describe(entry)}`,
    )
    this.#twin = undefined
  }

  #compare(when: string, digest: number): void {
    const twin = this.#twin
    if (twin === undefined) return
    const { revision, dueAt } = this.#machine
    if (twin.revision !== revision) this.#report(`a loaded snapshot is at ${twin.revision} instead of ${revision}`)
    // Allow a machine to wake too early, for something that no longer exists. It must not wake too late.
    if (twin.dueAt < dueAt)
      this.#report(`a loaded snapshot has something due at ${twin.dueAt}, the machine at ${dueAt}`)
    if (twin.digest() !== digest) this.#report(`a loaded snapshot has another state ${when}`)
  }
}

/** Names the kinds of commands in an entry. */
function describe(entry: Uint8Array): string {
  const batch = new BatchReader(entry)
  const kinds: number[] = []
  while (batch.next()) kinds.push(batch.reader.u8())
  return `an entry of level ${batch.level} with commands ${kinds.join(' ')}`
}
