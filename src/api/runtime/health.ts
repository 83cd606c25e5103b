/** The health of a program and its cluster, for load balancers and supervisors. */

import { refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import { isTroupeError } from '../../base/error.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import type { CallOptions, ClusterStatus, GroupStatus, Migration } from '../../contract/contract.ts'
import { restoringHealth, UNFOUNDED } from '../../contract/model/backup.ts'
import { isLastStop, isServing } from '../../contract/model/status.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { WorkerProblems } from '../message/worker-problems.ts'

/** The result of `troupe.health`. */
export interface Health {
  /**
   * Whether this program can serve its calls: it reaches all shards and engines, no worker has failed for good, and it
   * is not about to end. Paxos maps, and a broker behind an outbox, may be away. Use it for readiness checks, and never for restarts: a
   * lost majority does not return if more nodes stop.
   */
  readonly isReady: boolean
  /** Whether writes succeed in all shards and engines, and no engine denies a worker its queue. */
  readonly isWritable: boolean
  /**
   * The reasons why `isReady` or `isWritable` is false. Each is a sentence that begins with a code, such as `NO_QUORUM
   * shard 3`.
   */
  readonly reasons: readonly string[]
  /**
   * The limits that have lately refused, dropped or hidden something in this process. Each is a sentence. Absent if there
   * are none.
   */
  readonly limits?: readonly string[]
}

/** Options of `troupe.retire`. */
export interface RetireOptions {
  /** How long load balancers may take to notice that the program ends. Default `'5s'`. */
  readonly notice?: Duration
  /** The time for the whole stop. With it, workers and consumer groups take no more messages. Default: they go on. */
  readonly timeout?: Duration
}

export interface WriteProblem {
  /** The code of the problem: `NO_QUORUM`, `NO_LEADER`, `SHARD_FAILED`, `DISK_FULL` or `MEMORY_FULL`. */
  readonly code: string
  readonly message: string
}

/** The most names of shards or nodes that a message lists. It gives the number of the others. */
const MOST_NAMES = 5
const RETIRE_OPTIONS: ReadonlySet<string> = new Set(['notice', 'timeout'])
const NOTICE_MS: Millis = 5_000
/** How often a program that gives notice looks whether all nodes stop. */
const LOOK_MS: Millis = 200
/** How long a health check may take. */
const TIMEOUT_MS: Millis = 2_000
/** How long it waits for a broker behind an outbox. A slower answer would count as a failure in Kubernetes. */
const BROKER_MS: Millis = 800
/** How long a program stays ready while a majority elects a leader. Its calls only wait meanwhile. */
const ELECTION_MS: Millis = 5_000
/** How long after a request for the health load balancers count as present. They ask much more often than this. */
export const PROBED_MS: Millis = 60_000

export interface HealthPorts extends TimePorts {
  /** Aborts when the Troupe begins to close. */
  readonly ending: AbortSignal
  readonly status: (options: CallOptions) => Promise<ClusterStatus>
  readonly ping: (options: CallOptions) => Promise<void>
  /** Like `ping`, without the brokers behind an outbox. Undefined if there are none. */
  readonly pingNeeded?: ((options: CallOptions) => Promise<void>) | undefined
  /** Whether `status` asks such a broker. */
  readonly hasStatusOfBroker?: boolean | undefined
  /** Whether this program may run a node. */
  readonly hasNode?: boolean
  readonly migration: Migration | undefined
  readonly problems: WorkerProblems
  readonly log?: Log | undefined
  /** Begins the stop, and lets the health checks of the HTTP server fail. Returns whether somebody uses these checks. */
  retire(timeout: Millis | undefined): boolean
}

export class HealthChecks {
  readonly #ports: HealthPorts
  #isRetired = false
  /** Since when the checks have not reached all shards; undefined if the last one has. */
  #missedSince: Millis | undefined = Number.NEGATIVE_INFINITY
  #askedAt: Millis = Number.NEGATIVE_INFINITY

  constructor(ports: HealthPorts) {
    this.#ports = ports
  }

  async ask(options: CallOptions): Promise<Health> {
    const health = await this.#examine(options)
    const limits = this.#ports.log?.limits.recent.map(({ message }) => message) ?? []
    return limits.length === 0 ? health : { ...health, limits }
  }

  async #examine(options: CallOptions): Promise<Health> {
    const { clock, ending, status, ping, pingNeeded, hasStatusOfBroker = false, problems: workerProblems } = this.#ports
    this.#askedAt = clock.now()
    if (this.#isRetired || ending.aborted) {
      return { isReady: false, isWritable: false, reasons: ['CLOSED: this program is about to end.'] }
    }
    const call = { timeout: TIMEOUT_MS, ...options }
    const brief = { timeout: BROKER_MS, ...options }
    const asked = status(hasStatusOfBroker ? brief : call)
    const barred = (hasStatusOfBroker ? Promise.resolve({ members: [] }) : asked).then((known) =>
      barOf(known, this.#ports.migration, call),
    )
    const pinged = ping(pingNeeded === undefined ? call : brief)
    const [cluster, engines, needed, marked] = await Promise.allSettled([
      asked,
      pinged,
      pingNeeded?.(call) ?? pinged,
      barred,
    ])
    if (cluster.status === 'fulfilled' && cluster.value.backup?.isRestoring === true)
      return {
        isReady: false,
        isWritable: false,
        reasons: [...obstaclesOf(cluster.value), restoringHealth(cluster.value.backup)],
      }
    if (cluster.status === 'fulfilled' && cluster.value.rival?.prevails === true)
      return { isReady: false, isWritable: false, reasons: [`WRONG_CLUSTER: ${describeRival(cluster.value.rival)}`] }
    const bar = marked.status === 'fulfilled' ? marked.value : undefined
    const { ended, denied } = workerProblems.present()
    const errors = [cluster, engines, ...(engines.status === 'fulfilled' ? [needed] : [])].flatMap((answer) =>
      answer.status === 'rejected' ? [answer.reason] : [],
    )
    const news = errors.filter((error) => isTroupeError(error) && error.details.isWritable === true)
    const failures = errors.filter((error) => !news.includes(error)).map(reasonOf)
    const problems = cluster.status === 'fulfilled' ? writeProblems(cluster.value).map(({ message }) => message) : []
    const unwritable = [...problems, ...new Set(failures), ...denied, ...(bar === undefined ? [] : [barReason(bar)])]
    const isReached = hasAnswered(needed) && (hasStatusOfBroker || !isStalled(cluster))
    const isReady =
      this.#serves(isReached, cluster) && ended.length === 0 && (bar === undefined || bar.state === 'frozen')
    return { isReady, isWritable: unwritable.length === 0, reasons: [...unwritable, ...ended, ...news.map(reasonOf)] }
  }

  /** An election concerns all replicas at once, so it must not take them from the load balancer. */
  #serves(isReached: boolean, cluster: PromiseSettledResult<ClusterStatus>): boolean {
    const now = this.#ports.clock.now()
    this.#missedSince = isReached ? undefined : (this.#missedSince ?? now)
    if (this.#missedSince === undefined) return true
    return now - this.#missedSince < ELECTION_MS && cluster.status === 'fulfilled' && isElecting(cluster.value)
  }

  async retire(options: RetireOptions): Promise<void> {
    refuseUnknownOptions('troupe.retire', options, RETIRE_OPTIONS)
    const { notice = NOTICE_MS, timeout } = options
    const noticeMs = checkedDuration('notice', notice)
    const timeoutMs = timeout === undefined ? undefined : checkedDuration('timeout', timeout)
    this.#isRetired = true
    const isProbed = this.#ports.retire(timeoutMs) || this.#ports.clock.now() - this.#askedAt < PROBED_MS
    const { status, hasNode } = this.#ports
    if (isProbed) await (hasNode ? giveNotice(this.#ports, noticeMs, () => status({})) : pause(this.#ports, noticeMs))
  }
}

/** Waits for load balancers. If all nodes stop, these have no other to choose, and the last backup needs the time. */
export async function giveNotice(
  ports: TimePorts,
  noticeMs: Millis,
  status: () => Promise<ClusterStatus>,
): Promise<void> {
  const end = ports.clock.now() + noticeMs
  let isOver = false
  while (!isOver && ports.clock.now() < end) {
    // A slow answer must not prolong the notice.
    status().then(
      (known) => {
        isOver ||= isLastStop(known)
      },
      () => {},
    )
    await pause(ports, Math.min(LOOK_MS, end - ports.clock.now()))
  }
}

/** A fault of one queue concerns all replicas at once, so it must not take them from the load balancer. */
function hasAnswered(ping: PromiseSettledResult<void>): boolean {
  return ping.status === 'fulfilled' || (isTroupeError(ping.reason) && ping.reason.details.isReached === true)
}

/** An engine such as etcd tells only in its status that it has no majority. Troupe's own nodes answer the ping. */
function isStalled(answer: PromiseSettledResult<ClusterStatus>): boolean {
  return answer.status === 'rejected' || (answer.value.accepts === undefined && shardProblems(answer.value).length > 0)
}

function isElecting(status: ClusterStatus): boolean {
  const { accepts } = status
  return (
    accepts?.eventual === true &&
    accepts.strong !== 'all' &&
    shardProblems(status).every(({ code }) => code === 'NO_LEADER')
  )
}

/** The state of an engine that `troupe migrate` bars. */
export type Bar = NonNullable<ClusterStatus['migration']>

/** A cluster tells its bar in its status, which needs no majority. Other engines are asked for their marks. */
export async function barOf(
  status: Pick<ClusterStatus, 'members' | 'migration'>,
  migration: Migration | undefined,
  options: CallOptions,
): Promise<Bar | undefined> {
  if (status.members.length > 0) return status.migration
  const { state = 'open', other = '' } = (await migration?.marks(options))?.get('engine') ?? {}
  return state === 'open' ? undefined : { state, other }
}

/** Says why a restoration waits. The errors of calls would name the target of the backups. */
function obstaclesOf(status: ClusterStatus): readonly string[] {
  return status.members.length === 0
    ? [`NO_QUORUM: ${UNFOUNDED}.`]
    : writeProblems(status).map(({ message }) => message)
}

export function describeRival({ node, address, prevails }: NonNullable<ClusterStatus['rival']>): string {
  const found = `${node} at ${address} belongs to another cluster of the same name`
  return prevails
    ? `${found}, which is older. So this cluster is not ready: export the writes that only it has, and start its nodes again with empty directories.`
    : `${found}. Export the writes that only that cluster has, and start its nodes again with empty directories.`
}

function barReason({ state, other }: Bar): string {
  if (state === 'moved') return `MIGRATED: the data has moved to ${other}. Start the program with that engine.`
  return `OVERLOADED: \`troupe migrate\` is moving the data ${state === 'frozen' ? 'to' : 'here from'} ${other}.`
}

function reasonOf(error: unknown): string {
  return isTroupeError(error) ? `${error.code}: ${error.message}` : `INTERNAL: ${String(error)}`
}

export function writeProblems(status: ClusterStatus): readonly WriteProblem[] {
  return [...shardProblems(status), ...paxosProblems(status), ...diskProblems(status), ...memoryProblems(status)]
}

/** If shards lack their majority too, their remedy also brings the Paxos maps back. */
function paxosProblems(status: ClusterStatus): readonly WriteProblem[] {
  if (status.paxosOutage === undefined || withoutMajority(status).length > 0) return []
  const { missing, maps } = status.paxosOutage
  const found = `NO_QUORUM Paxos maps${maps.length > 0 ? ` ${namesOf(maps)}` : ''}: a majority of their nodes is out of reach.`
  const remedy = `Start ${missing.join(', ')} with the same disks, which loses nothing. If the disks are lost, run \`troupe recover\`.`
  return [{ code: 'NO_QUORUM', message: `${found} ${remedy}` }]
}

/** A node without memory refuses the writes of the shards that it leads, and those that need no leader. */
function memoryProblems({ members, groups, answeredBy }: ClusterStatus): readonly WriteProblem[] {
  const isAsked = (node: string): boolean => node === answeredBy || groups.some(({ leader }) => leader === node)
  const full = members.flatMap(({ node, isMemoryFull }) => (isMemoryFull === true && isAsked(node) ? node : []))
  const message = `MEMORY_FULL node ${namesOf(full)}: writes that need more memory are refused. Delete data, or give the nodes more memory.`
  return full.length === 0 ? [] : [{ code: 'MEMORY_FULL', message }]
}

/** Full disks stop the writes of a shard only if its other replicas are no majority. */
function diskProblems({ members, groups }: ClusterStatus): readonly WriteProblem[] {
  const full = members.filter(({ isDiskFull }) => isDiskFull === true).map(({ node }) => node)
  const roomy = members.filter((member) => isServing(member) && member.isDiskFull !== true).map(({ node }) => node)
  const isRefusing = (group: GroupStatus): boolean => {
    const voters = votersOf(group, members)
    return (
      voters.some((node) => full.includes(node)) &&
      voters.filter((node) => roomy.includes(node)).length * 2 <= voters.length
    )
  }
  const message = `DISK_FULL node ${namesOf(full)}: writes that add data are refused. Delete data, or make room on the disk.`
  return groups.some(isRefusing) ? [{ code: 'DISK_FULL', message }] : []
}

/** The problems that stop all calls of a shard. */
export function shardProblems(status: ClusterStatus): readonly WriteProblem[] {
  const { groups } = status
  const lost = withoutMajority(status)
  const leaderless = groups.filter((group) => !lost.includes(group) && group.leader === undefined)
  const failed = groups.filter(({ failure }) => failure !== undefined)
  return [
    ...problem(
      lost,
      'NO_QUORUM',
      `a majority of the replicas is out of reach: start ${namesOf(missingVoters(status, lost))}. If disks are lost, run \`troupe recover\``,
    ),
    ...problem(leaderless, 'NO_LEADER', 'a new leader is being elected. If this lasts, look at the logs of the nodes'),
    ...problem(failed, 'SHARD_FAILED', 'the replica on this node has stopped. Report its `failure` in the status'),
  ]
}

/** The roles say who should vote. They decide only if the status does not name the voters. */
function votersOf({ voters, replicas }: GroupStatus, members: ClusterStatus['members']): readonly string[] {
  return voters ?? replicas.filter((name) => !members.some(({ node, role }) => node === name && role === 'standby'))
}

export function missingVoters({ members }: ClusterStatus, groups: readonly GroupStatus[]): readonly string[] {
  const voters = new Set(groups.flatMap((group) => votersOf(group, members)))
  return members.flatMap((member) => (voters.has(member.node) && !isServing(member) ? member.node : []))
}

export function withoutMajority(status: ClusterStatus): readonly GroupStatus[] {
  return status.groups.filter(
    (group) =>
      group.survivors !== undefined ||
      (group.replicas.length > 0 &&
        2 * missingVoters(status, [group]).length >= votersOf(group, status.members).length),
  )
}

export function namesOf(names: readonly string[]): string {
  const shown = names.slice(0, MOST_NAMES).join(', ')
  return names.length <= MOST_NAMES ? shown : `${shown} and ${names.length - MOST_NAMES} more`
}

function problem(groups: readonly GroupStatus[], code: string, text: string): readonly WriteProblem[] {
  if (groups.length === 0) return []
  const shards = groups.map(({ shard }) => String(shard))
  return [{ code, message: `${code} shard ${namesOf(shards)}: ${text}.` }]
}
