/**
 * The table in place of a type of table that this version does not have: it has no state, and answers `unsupported`.
 */

import { malformed } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { STATUS } from '../../../format/command/command.ts'
import type { FrozenTable, Table, Task } from './table.ts'

export class EmptyTable implements Table {
  readonly type: number
  readonly dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  readonly version: number = 0

  constructor(type: number) {
    this.type = type
  }

  run(task: Task): void {
    task.outcome.status = STATUS.unsupported
    task.outcome.revision = 0
  }

  check(task: Task): void {
    this.run(task)
  }

  apply(task: Task): void {
    this.run(task)
  }

  query(): boolean {
    return false
  }

  advance(): void {}

  freeze(): FrozenTable {
    return { sections: () => [], release(): void {} }
  }

  load(): void {
    throw malformed(
      `this version does not know data of type ${this.type}: use the version that wrote it, or a newer one`,
    )
  }
}
