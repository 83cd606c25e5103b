/** Schedules and topics deal in dates. So they run on the calendar, while the other tables run on the shard's time. */

import type { Table, Task } from './table.ts'

/** The part of a table that executes commands. */
export type Executor = Pick<Table, 'run' | 'check' | 'apply'>

/** Returns the task with the calendar's date as its time. */
export function dated(task: Task): Task {
  return { ...task, time: task.time - (task.lead ?? 0), lead: 0 }
}

export function onCalendar(table: Executor): Executor {
  return {
    run: (task) => table.run(dated(task)),
    check: (task) => table.check(dated(task)),
    apply: (task) => table.apply(dated(task)),
  }
}
