/** Finds the problems that the status, the queues and the log of a cluster show by themselves. */

import { describeRival, missingVoters, namesOf, withoutMajority, writeProblems } from '../../../api/runtime/health.ts'
import { workflowOfQueue } from '../../../api/workflow/queue-name.ts'
import type { ClusterStatus, NamedQueueStats } from '../../../contract/contract.ts'
import { TIMERS } from '../../../contract/middleware/combined.ts'
import { isServing } from '../../../contract/model/status.ts'
import type { LogEvent } from '../../../telemetry/log/event.ts'
import type { Problem } from '../schema/answer/cluster.ts'
import { isWorkflowData } from '../workflow/data.ts'
import { backupProblems } from './backup.ts'
import { describeLoss } from './majority.ts'
import { migrationProblems } from './migration.ts'
import { slowProblems } from './slow.ts'
import { zoneProblems } from './zones.ts'

export interface Situation {
  readonly status: ClusterStatus
  /** The warnings that the logs of the cluster got in the last moments. */
  readonly events: readonly LogEvent[]
  /** The state of all queues; undefined while it is not known. */
  readonly queues: readonly NamedQueueStats[] | undefined
}

/** A problem without the time of its beginning. */
export type Found = Omit<Problem, 'since'>

/** A worker that has not polled for this long is silent. Usually workers poll much more often. */
const SILENT_WORKER_MS = 30_000
/**
 * How long a message may wait before that is a problem. A new message waits for a moment even while everything works.
 */
const WAITING_MS = 10_000
/** With fewer voters, a cluster survives no crash. */
const LEAST_VOTERS = 3

export function findProblems({ status, events, queues = [] }: Situation): readonly Found[] {
  const hasLostShards = status.level !== undefined && withoutMajority(status).length > 0
  const shards = writeProblems(status).map(
    (problem): Found => ({
      ...problem,
      ...(problem.code === 'NO_QUORUM' && hasLostShards && { message: describeLoss(status) }),
      severity: 'error',
    }),
  )
  return [
    ...rivalProblems(status),
    ...shards,
    ...(shards.some(({ code }) => code === 'DISK_FULL') ? [] : asideProblems(status)),
    ...migrationProblems(status),
    ...backupProblems(status),
    ...nodeProblems(status),
    ...slowProblems(status),
    ...sizeProblems(status),
    ...zoneProblems(status),
    ...loggedProblems(events),
    ...queueProblems(queues),
  ]
}

function rivalProblems({ rival }: ClusterStatus): readonly Found[] {
  return rival === undefined ? [] : [{ code: 'WRONG_CLUSTER', severity: 'error', message: describeRival(rival) }]
}

function nodeProblems(status: ClusterStatus): readonly Found[] {
  const { members, groups } = status
  const awaited = missingVoters(status, groups)
  const voters = members.filter((member) => isServing(member) && member.role === undefined)
  return members.flatMap(({ node, address, state, role, isStopped }): readonly Found[] => {
    if (isServing({ state })) return []
    if (isStopped && state === 'down') {
      const message = `${node} has stopped gracefully. The data has a copy fewer until it returns, or another node takes over.`
      const isMissed = awaited.includes(node) || role === undefined || voters.length < LEAST_VOTERS
      return isMissed ? [{ code: 'NODE_STOPPED', severity: 'warning', message }] : []
    }
    if (state === 'recovering') {
      const message = `${node} has an older copy of its data. The other nodes bring it up to date.`
      return [{ code: 'NODE_RECOVERING', severity: 'warning', message }]
    }
    const message = `${node} at ${address} does not answer. Start it, or check its network.`
    return [
      { code: 'NODE_DOWN', severity: role === undefined || awaited.includes(node) ? 'error' : 'warning', message },
    ]
  })
}

/** Finds the full disks that refuse no writes. */
function asideProblems({ members }: ClusterStatus): readonly Found[] {
  const effect = 'The others go on with one copy less. Make room on that disk, and the node catches up by itself.'
  return members
    .filter(({ isDiskFull }) => isDiskFull)
    .map(({ node }) => ({
      code: 'DISK_FULL',
      severity: 'error',
      message: `${node} has a full disk, and stands aside. ${effect}`,
    }))
}

/** Only Troupe's own engine has a level. The status of another engine lists servers, which need not vote. */
function sizeProblems({ members, level }: ClusterStatus): readonly Found[] {
  if (level === undefined || members.length !== 2) return []
  const message = 'The cluster has two members, and may stop when one of them fails. Add a third node.'
  return [{ code: 'TWO_MEMBERS', severity: 'warning', message }]
}

/** Finds blocked event loops and stopped groups. Programs repeat these events as long as the problem lasts. */
function loggedProblems(events: readonly LogEvent[]): readonly Found[] {
  return ['EVENT_LOOP_BLOCKED', 'GROUP_STOPPED'].flatMap((code) => {
    const own = events.filter((event) => event.code === code)
    const messages = new Set(own.map(({ node = 'a client', program = node, message }) => `On ${program}, ${message}.`))
    return Array.from(messages, (message): Found => ({ code, severity: 'warning', message }))
  })
}

export function queueProblems(queues: readonly NamedQueueStats[]): readonly Found[] {
  const stuck = queues.filter(
    (each) => !each.isPaused && each.waiting > (each.held ?? 0) && each.oldestWaitingMs > WAITING_MS,
  )
  const told = stuck.filter(({ unknown }) => unknown?.includes('consumers') !== true)
  const idle = told.filter(({ name, consumers }) => consumers.length === 0 && !isWorkflowData(name))
  const silent = told.filter(({ consumers }) => isSilent(consumers))
  const timers = queues.filter(({ name, isPaused }) => isPaused && name.includes(TIMERS))
  return [
    ...queueProblem(timers, 'TIMERS_PAUSED', 'The timers of entities wait until you run `troupe queue resume` for'),
    ...queueProblem(idle, 'NO_CONSUMER', 'No worker takes the waiting messages of'),
    ...queueProblem(silent, 'SILENT_CONSUMER', 'Restart the workers that do not ask for the waiting messages of'),
    ...queues.flatMap(workflowQueueProblems),
  ]
}

/** Waiting timers and commands are no problem by themselves: the runs that they belong to tell whether it is one. */
function workflowQueueProblems(queue: NamedQueueStats): readonly Found[] {
  const { name, isPaused, dead } = queue
  const { workflow, hasStarts } = workflowOfQueue(name) ?? {}
  if (workflow === undefined) return []
  const found: Found[] = []
  const warn = (code: string, text: string): void => {
    found.push({ code, severity: 'warning', message: `the workflow '${workflow}' ${text}` })
  }
  const held = hasStarts ? 'starts from messages' : 'timers, children and limits'
  if (isPaused)
    warn('WORKFLOW_QUEUE_PAUSED', `has a paused queue, so its ${held} wait. Run \`troupe queue resume ${name}\`.`)
  if (hasStarts && dead > 0) {
    const remedy = `See why with \`troupe queue peek ${name} --state dead\`, then redrive or purge them.`
    warn('STARTS_REFUSED', `has ${counted(dead, 'dead letter')} from refused starts or signals. ${remedy}`)
  }
  return found
}

/** Writes a number with a noun, such as `1 run` or `2 runs`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** A worker that holds a message is busy, and not silent: if it hangs, the end of its lease takes the message away. */
function isSilent(consumers: NamedQueueStats['consumers']): boolean {
  return (
    consumers.length > 0 &&
    consumers.every(({ lastPollMs, unsettled }) => unsettled === 0 && lastPollMs > SILENT_WORKER_MS)
  )
}

function queueProblem(queues: readonly NamedQueueStats[], code: string, text: string): readonly Found[] {
  if (queues.length === 0) return []
  return [{ code, severity: 'warning', message: `${text} ${namesOf(queues.map(({ name }) => name))}.` }]
}
