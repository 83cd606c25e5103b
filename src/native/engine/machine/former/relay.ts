/** Executes the commands that log entries below level 3 have emitted. An old snapshot may still have some pending. */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import { STATUS } from '../../../format/command/command.ts'
import { keyOf, laneNameOf } from '../table/lane.ts'
import type { Lane } from '../table/leader-view.ts'
import { setOutcome } from '../table/reply.ts'
import type { Task } from '../table/table.ts'

interface Source {
  readonly lane: Lane
  /** The sequence of the next command to execute on this lane. */
  readonly next: number
}

/** The incoming lanes of `relay`. Each counts on its own from 1, and is never forgotten. */
export class FormerInbox {
  readonly #limit: number
  readonly #sources: Map<string, Source> = new Map()

  /** @param limit how many lanes are remembered; the commands of a further one wait */
  constructor(limit: number) {
    this.#limit = limit
  }

  get lanes(): Iterable<Source> {
    return this.#sources.values()
  }

  expect(lane: Lane, next: number): void {
    this.#sources.set(keyOf(lane), { lane, next })
  }

  /** Executes `relay` `[source shard u32, sequence u53, kind u8, body]`, if its sequence is the next of its lane. */
  run(task: Task & { source?: number }, runForeign: (kind: number, reader: ByteReader, end: number) => void): void {
    const { reader, end, outcome } = task
    const shard = reader.u32()
    const sequence = reader.u53()
    const kind = reader.u8()
    const lane = { shard, name: laneNameOf(kind, reader) }
    task.source = shard
    const known = this.#sources.get(keyOf(lane))
    const next = known?.next ?? 1
    if (sequence !== next || (known === undefined && this.#sources.size >= this.#limit)) {
      setOutcome(outcome, sequence < next ? STATUS.duplicate : STATUS.conflict, next)
      return
    }
    runForeign(kind, reader, end)
    if (outcome.status === STATUS.full) return
    this.expect(lane, next + 1)
    setOutcome(outcome, STATUS.ok, sequence)
  }
}
