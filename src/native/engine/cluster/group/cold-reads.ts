/** The reads of a replica that wait until another thread has brought their values from the disk. */

import { REPLY } from '../../../format/wire/request.ts'
import type { Machine } from '../../machine/machine.ts'
import { leaderHint } from '../stream/refusal.ts'
import type { Read } from './reads.ts'

type ColdRead = Pick<Read, 'source' | 'id' | 'bytes'>

export class ColdReads {
  readonly #run: (task: () => void) => void
  readonly #waiting = new Set<ColdRead>()

  /** @param run runs a task of the replica, and sends its replies */
  constructor(run: (task: () => void) => void) {
    this.#run = run
  }

  /**
   * Calls `answer` once the disk has brought the value of a query. The state can only become newer meanwhile. Returns
   * false if the query need not wait.
   */
  add(machine: Machine, read: ColdRead, answer: () => void): boolean {
    const waits = machine.preload(read.bytes, () => {
      if (this.#waiting.delete(read)) this.#run(answer)
    })
    if (waits) this.#waiting.add(read)
    return waits
  }

  /** Refuses all waiting reads, because this replica has stopped executing: clients ask another one. */
  abandon(): void {
    for (const { source, id } of this.#waiting)
      this.#run(() => source.reply(id, REPLY.notLeader, leaderHint(undefined)))
    this.#waiting.clear()
  }
}
