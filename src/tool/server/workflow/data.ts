/** Recognises the maps, queues and locks in which Troupe keeps the runs of workflows, also by full names. */

import { workflowOfQueue } from '../../../api/workflow/queue-name.ts'
import type { NamedQueueStats } from '../../../contract/contract.ts'

const DATA = /^(?:[\w.-]+~)?troupe\/workflow\//
const LOCK = /^(?:~[\w.-]+~)?entity\/workflow /

/** Whether this map or queue belongs to workflows. */
export function isWorkflowData(name: string): boolean {
  return DATA.test(name)
}

/** Whether the holder of this lock executes some of the runs of a workflow. */
export function isWorkflowLock(name: string): boolean {
  return LOCK.test(name)
}

/** Whether this map or queue makes sense only together with the others of its runs. */
export function isPartOfRuns(name: string): boolean {
  return isWorkflowData(name) && workflowOfQueue(name)?.hasStarts !== true
}

/** Whether a list of queues shows this one. A queue of a workflow is shown only while it needs a person. */
export function isShownQueue({ name, isPaused, dead }: NamedQueueStats): boolean {
  return !isWorkflowData(name) || isPaused || dead > 0
}
