/** Turns the events of a node into events of the log: what has happened, what it means, and what to do. */

import type { RecoveryRecord } from '../../native/engine/cluster/group/meta.ts'
import type { UnsplitEvent } from '../../native/engine/cluster/member/balancer.ts'
import type { MovedEvent } from '../../native/engine/cluster/member/range-changes.ts'
import type { ClockEvent, HealthEvent, NodeEvent, Reach } from '../../native/engine/cluster/node/shared/ports.ts'
import type { CopiedEvent } from '../../native/engine/cluster/paxos/registers.ts'
import type { RaftEvent } from '../../native/engine/protocol/raft/message.ts'
import { digestText } from '../../native/format/command/interval.ts'
import type { Obstacle } from '../../native/format/sharding/balance.ts'
import type { LogLevel, LogReport } from '../../telemetry/log/event.ts'
import type { Log } from '../../telemetry/log/log.ts'

const OUTDATED_DIRECTORY =
  'the data directory is an older copy: it lacks entries that this node has confirmed since. The node does not ' +
  'vote until all other members are connected and have brought it up to date. If one of them is lost for good, or ' +
  'has an older copy itself, stop this node and run `troupe repair DIRECTORY`: the node can then vote with the data ' +
  'that it has, and writes that others confirmed without it may be lost.'

export class EventLog {
  readonly #self: string
  readonly #log: Pick<Log, 'add' | 'isEnabled'>
  /** The last report about each subject, such as a node. */
  readonly #reported = new Map<string, string>()

  constructor(self: string, log: Pick<Log, 'add' | 'isEnabled'>) {
    this.#self = self
    this.#log = log
  }

  add(event: NodeEvent): void {
    if (event.type === 'raft' && !this.#log.isEnabled('raft', 'debug')) return
    if (this.#isNews(event)) this.#log.add(reportOf(event, this.#self))
  }

  #isNews(event: NodeEvent): boolean {
    switch (event.type) {
      case 'piece-repaired':
        return this.#differs(event.type, '')
      case 'malformed':
      case 'outdated':
        return this.#differs(`${event.type} ${event.node}`, '')
      case 'joining':
      case 'removed':
        return this.#differs(`${event.type} ${event.node}`, '')
      case 'stranger':
        return this.#differs(`${event.type} ${event.node}`, event.reason)
      case 'unfounded':
        return this.#differs(event.type, event.reason)
      case 'recovered':
        this.#reported.delete(`outdated ${event.node}`)
        return true
      default:
        return true
    }
  }

  #differs(subject: string, state: string): boolean {
    const before = this.#reported.get(subject)
    this.#reported.set(subject, state)
    return before !== state
  }
}

function describeRecovery({ at, user, host, members, lost, lastIndexes }: RecoveryRecord): string {
  const entries = Object.entries(lastIndexes).map(([group, index]) => `${index} in group ${group}`)
  const how = lost === undefined ? 'on one node' : `and gave up ${lost.join(', ')}`
  return (
    `user ${user} on ${host} ran \`troupe recover\` at ${new Date(at).toISOString()}, ${how} of the cluster of ` +
    `${members.join(', ')}. Writes after these log entries were lost, if there were any: ${entries.join(', ') || 'none'}`
  )
}

const MEMORY_FULL =
  'the memory is full, so this node refuses writes that need more: they fail with OVERLOADED. Delete data, raise the ' +
  'option `memory`, or let the application in this process keep less'

const REPORTS_OF_LOAD = {
  'memory-full': report('error', 'cluster', 'MEMORY_FULL', MEMORY_FULL),
  'memory-back': report('info', 'cluster', 'MEMORY_BACK', 'the memory has room again, and this node takes all writes'),
  spread: report('info', 'cluster', 'WORK_SPREAD', 'the node that led all shards is busy, so all nodes lead some now'),
  gathered: report('info', 'cluster', 'WORK_GATHERED', 'the load has fallen, so one node leads all shards again'),
  'fast-again': report('info', 'cluster', 'FAST_AGAIN', 'this node is no longer slower than the others'),
}

const RECOVERED = 'the other members have brought this node up to date, and it votes again'

function reportOf(event: NodeEvent, self: string): LogReport {
  switch (event.type) {
    case 'raft':
      return { ...report('debug', 'raft', 'RAFT', describeRaft(event.event)), group: event.group }
    case 'connected':
    case 'disconnected':
      return report('debug', 'network', event.type.toUpperCase(), `node ${event.node} has ${event.type}`)
    case 'founded':
      return report('debug', 'cluster', 'FOUNDED', `the cluster has begun with ${event.members.join(', ')}`)
    case 'joining':
    case 'unfounded':
      return reportOfJoining(event)
    case 'removed':
    case 'dismissed':
    case 'roles':
    case 'stop':
    case 'last-backup':
      return reportOfMembers(event, self)
    case 'registers-copied':
      return reportOfCopy(event)
    case 'keys-moved':
    case 'unsplit':
      return reportOfRange(event)
    case 'rescued':
      return report('info', 'cluster', 'CLUSTER_RECOVERED', describeRecovery(event.record))
    case 'stranger':
      return report('warn', 'cluster', 'WRONG_CLUSTER', `node ${event.node} is refused: ${event.reason}`)
    case 'malformed':
      return reportOfMalformed(event)
    case 'disk-full':
    case 'disk-back':
      return reportOfDisk(event)
    case 'page-restored':
      return reportOfPage(event)
    case 'clock-drift':
    case 'clock-back':
      return reportOfClock(event)
    case 'memory-full':
    case 'memory-back':
    case 'spread':
    case 'gathered':
    case 'fast-again':
      return REPORTS_OF_LOAD[event.type]
    case 'slow':
      return reportOfSlowness(event)
    case 'failed':
    case 'damaged':
    case 'piece-repaired':
    case 'renewed':
    case 'evacuated':
    case 'repaired':
    case 'undecided':
      return { ...reportOfGroup(event), group: event.group }
    case 'recovered':
      return report('info', 'disk', 'DATA_RECOVERED', RECOVERED)
    case 'outdated':
      return reportOfOutdated(event.node, self)
    default: {
      const code = event.type.toUpperCase().replace('-', '_')
      return report(event.type.endsWith('-back') ? 'info' : 'warn', 'cluster', code, healthOf(event))
    }
  }
}

function reportOfOutdated(node: string, self: string): LogReport {
  const other = `the data directory of node ${node} is an older copy: the node does not vote until its data is up to date`
  return report('warn', 'disk', 'DATA_DAMAGED', node === self ? OUTDATED_DIRECTORY : other)
}

function reportOfMalformed({ node, error }: Extract<NodeEvent, { type: 'malformed' }>): LogReport {
  const message = `node ${node} sent an invalid message and was disconnected: ${error.message}.`
  const remedy = "Check that node's memory and disk, and who else has the secret."
  return report('error', 'network', 'DATA_DAMAGED', `${message} ${remedy}`)
}

function reportOfSlowness({ scoreMs, bestMs }: Extract<NodeEvent, { type: 'slow' }>): LogReport {
  const times = `a write that it leads takes ${Math.round(scoreMs)} ms, and ${Math.round(bestMs)} ms on the best node`
  const message = `this node is slow: ${times}. Run \`troupe doctor\` to find the cause`
  return report('warn', 'cluster', 'SLOW_NODE', message)
}

function report(level: LogLevel, module: string, code: string, message: string): LogReport {
  return { level, module, code, message }
}

function reportOfDisk(event: Extract<NodeEvent, { readonly type: 'disk-full' | 'disk-back' }>): LogReport {
  if (event.type === 'disk-back')
    return report('info', 'disk', 'DISK_BACK', 'the disk has room again, and this node stores new data')
  const message =
    'the disk is full, so this node stores no new data: unless a majority has room, such writes fail with OVERLOADED.'
  const remedy = `Delete data, or make room for at least ${Math.ceil(event.lackingBytes / 2 ** 20)} MB`
  return report('error', 'disk', 'DISK_FULL', `${message} ${remedy}`)
}

function reportOfJoining(event: Extract<NodeEvent, { type: 'joining' | 'unfounded' }>): LogReport {
  if (event.type === 'unfounded')
    return report('warn', 'cluster', 'JOINING', `this node has no cluster yet: ${event.reason}`)
  return report('info', 'cluster', 'JOINING', `this node asks the cluster of ${event.node} to take it in`)
}

const STEPS_OF_STOP = {
  copies: 'It waits until other members have its votes, or these return',
  votes: 'It gives up its votes, so writes have fewer copies until other members have the data',
  late: 'Its time is up. Start it again with its data directory, and give the next stop a longer timeout',
}

function reportOfLastBackup(failure: string | undefined): LogReport {
  if (failure === undefined) return report('info', 'backup', 'BACKED_UP', 'a last backup has the data of this node')
  const message = `this node stops with the only copy of data, which is lost if its data directory is discarded. ${failure}`
  return report('error', 'backup', 'NO_LAST_BACKUP', message)
}

function reportOfMembers(
  event: Extract<NodeEvent, { type: 'removed' | 'dismissed' | 'roles' | 'stop' | 'last-backup' }>,
  self: string,
): LogReport {
  if (event.type === 'removed') return reportOfRemoval(event.node, self)
  if (event.type === 'roles') return report('info', 'cluster', 'ROLES', `${event.keepers.join(', ')} vote now`)
  if (event.type === 'last-backup') return reportOfLastBackup(event.failure)
  if (event.type === 'stop') {
    const cause = `the stop of this node costs a majority (missing or stopping members: ${event.missing.join(', ') || 'none'})`
    return report(
      event.step === 'late' ? 'error' : 'warn',
      'cluster',
      'STOPPING',
      `${cause}. ${STEPS_OF_STOP[event.step]}`,
    )
  }
  if (event.node !== self)
    return report('info', 'cluster', 'REMOVED', `node ${event.node} is gone, and no member any more`)
  return report('info', 'cluster', 'JOINING', 'other members have taken the place of this node, so it joins anew')
}

function reportOfRemoval(node: string, self: string): LogReport {
  if (node !== self) return report('info', 'cluster', 'REMOVED', `node ${node} was removed from the cluster`)
  const remedy = `To let it join again, run \`troupe replace ${node}\` on a member, and start it with an empty data directory`
  return report(
    'warn',
    'cluster',
    'REMOVED',
    `this node was removed from the cluster, and has no data any more. ${remedy}`,
  )
}

function reportOfCopy({ registers, duration }: CopiedEvent): LogReport {
  const message = `this node has copied ${registers} Paxos registers to the nodes that store them next`
  return report('info', 'cluster', 'REGISTERS_COPIED', `${message}, in ${Math.round(duration)} ms`)
}

function reportOfClock(event: ClockEvent): LogReport {
  const clock = `the clock of node ${event.node}`
  if (event.type === 'clock-back')
    return report('info', 'cluster', 'CLOCK_BACK', `${clock} agrees with this node's again`)
  const message =
    `${clock} runs at ${Math.round(100 * event.rate)} % of the speed of this node's, but \`reads: 'lease'\` needs ` +
    'clocks within 5 % of true speed. This node asks a majority for reads until the clocks agree. Check the clocks ' +
    'of both machines'
  return report('warn', 'cluster', 'CLOCK_DRIFT', message)
}

function reportOfPage({ file, offset }: Extract<NodeEvent, { readonly type: 'page-restored' }>): LogReport {
  const message = `the disk has damaged ${file} at byte ${offset}. The node has restored this page. Check the disk.`
  return report('warn', 'disk', 'DATA_DAMAGED', message)
}

function reportOfGroup(
  event: Extract<
    NodeEvent,
    { readonly type: 'failed' | 'damaged' | 'piece-repaired' | 'renewed' | 'evacuated' | 'repaired' | 'undecided' }
  >,
): LogReport {
  switch (event.type) {
    case 'failed': {
      const message = `the replica of group ${event.group} on this node has stopped: ${event.error.message}.`
      const remedy = 'The other groups of this node continue. This is a bug: please report it, and upgrade Troupe.'
      return report('error', 'shard', 'INTERNAL', `${message} ${remedy}`)
    }
    case 'damaged': {
      const { file, offset = 0, index } = event.error.details
      if (typeof index === 'number') {
        const message = `on this node, group ${event.group} has another state than on most others, at entry ${index}.`
        const remedy =
          'This replica gets everything again from the leader of the group. Check the memory of the machine.'
        return report('error', 'shard', 'DATA_DAMAGED', `${message} ${remedy}`)
      }
      const message = `the disk has damaged data of group ${event.group} (${String(file)}, byte ${String(offset)}).`
      if (event.error.details.isInSnapshot === false)
        return report('warn', 'disk', 'DATA_DAMAGED', `${message} The node loads this copy again. Check the disk.`)
      const remedy = event.isAlone
        ? 'No other node has this data, so its shards have stopped. Stop the node, and run `troupe repair` on its directory.'
        : 'This replica gets everything again from the leader of the group.'
      return report('error', 'disk', 'DATA_DAMAGED', `${message} ${remedy} Check the disk.`)
    }
    case 'evacuated': {
      const { file, offset } = event.error.details
      const message = `the disk has damaged the only copy of values of group ${event.group} (${String(file)}, byte ${String(offset)}).`
      const remedy = 'Their keys fail until you set or delete them. `troupe backup` and `troupe repair` list them.'
      return report('error', 'disk', 'DATA_DAMAGED', `${message} ${remedy} Check the disk.`)
    }
    case 'piece-repaired': {
      const message = `the disk damaged a piece of a large payload, which was restored from node ${event.from}.`
      return report('warn', 'disk', 'DATA_DAMAGED', `${message} Check the disk. \`status\` counts further repairs.`)
    }
    case 'undecided': {
      const message = `the replicas of group ${event.group} have different states at entry ${event.index}, and none has a majority.`
      const remedy = 'Make a backup, and check the memory of the machines: one of them has wrong data.'
      return report('error', 'shard', 'DATA_DAMAGED', `${message} ${remedy}`)
    }
    case 'repaired': {
      const message = `the other members have repaired the data of group ${event.group} on this node.`
      return report('info', 'disk', 'DATA_RECOVERED', `${message} It can lead the group again`)
    }
    case 'renewed': {
      const { file = event.error.message } = event.error.details
      const message = `the disk has damaged data of group ${event.group} (${String(file)}).`
      return report('warn', 'disk', 'DATA_DAMAGED', `${message} The node writes it again from memory. Check the disk.`)
    }
  }
}

/** Describes an event of Raft, such as `became: role leader, term 3, leader n1`. */
function describeRaft({ type, ...facts }: RaftEvent): string {
  const known = Object.entries(facts).filter(([, value]) => value !== undefined)
  return `${type}: ${known.map(([name, value]) => `${name} ${value}`).join(', ')}`
}

function healthOf(event: HealthEvent): string {
  switch (event.type) {
    case 'node-lost':
      return `node ${event.node} does not answer: ${reachOf(event)}. Check its process, its machine and the network`
    case 'node-back':
      return `node ${event.node} answers again: ${reachOf(event)}`
    case 'majority-lost':
      return (
        `this node has lost the majority: ${reachOf(event)}. Writes and linearizable reads fail here until it reaches ` +
        `${Math.floor(event.members / 2) + 1} members. Start the missing nodes, or repair the network`
      )
    case 'majority-back':
      return `this node has a majority again: ${reachOf(event)}. Writes and linearizable reads work again`
    case 'leader-lost':
      return (
        `${event.shards === 1 ? '1 shard has' : `${event.shards} shards have`} no leader. Requests wait until one is ` +
        'elected, normally within seconds. If that takes longer, start the missing nodes, or repair the network'
      )
    case 'leader-back':
      return 'every shard has a leader again'
    case 'two-members':
      return 'the cluster has two members, and may stop when one of them fails. Add a third node'
  }
}

function reachOf({ reached, members }: Reach): string {
  return `this node reaches ${reached} of ${members} members, itself included`
}

const PLACE = 'Give the tenant a node of its own with `troupe place`'
const OBSTACLES: Readonly<Record<Obstacle, { readonly code: string; readonly cause: string }>> = {
  'hot-key': {
    code: 'HOT_KEY',
    cause: 'one key gets most of its calls. `troupe top` shows the key: spread its calls over several keys',
  },
  'growing-keys': {
    code: 'GROWING_KEYS',
    cause:
      "its keys only grow, so all calls would go to the new shard. Begin the keys with something that varies, such as a customer, or define the map with `sharding: 'hash-range'`",
  },
  'hot-tenant': { code: 'HOT_TENANT', cause: `one tenant gets most of its calls, and stays whole. ${PLACE}` },
  'large-tenant': { code: 'LARGE_TENANT', cause: `one tenant has most of its data, and stays whole. ${PLACE}` },
}

/** Words the events of range shards for the log. They name no keys, which may be private. */
function reportOfRange(event: MovedEvent | UnsplitEvent): LogReport {
  const module = 'cluster'
  if (event.type === 'unsplit') {
    const { code, cause } = OBSTACLES[event.obstacle]
    return { level: 'warn', module, code, message: `a split would not relieve shard ${event.shard}, because ${cause}` }
  }
  const { from, to, outcome } = event
  if (outcome === 'differs') {
    const message = `the keys that shard ${from} has copied to shard ${to} differ there. Shard ${from} keeps them, and copies them again`
    return { level: 'warn', module, code: 'MOVE_REPEATED', message }
  }
  if (outcome === 'no-memory') {
    const message = `the keys of shard ${from} do not fit into the memory of the node that leads shard ${to}. Shard ${from} keeps them, and tries again. Delete data, give all nodes more memory, or run \`troupe plan --cancel\``
    return { level: 'warn', module, code: 'MOVE_WAITS', message }
  }
  if (outcome === 'given-up') {
    const message = `the cluster rolls back its move from shard ${from} to shard ${to}, because the keys still do not fit into the memory of the node that leads shard ${to}. It may try again in ten minutes. Delete data, or give all nodes more memory`
    return { level: 'warn', module, code: 'MOVE_GIVEN_UP', message }
  }
  const message = `shard ${to} has taken ${outcome.keys} keys from shard ${from}. Both have counted as many, with the digest ${digestText(outcome)}`
  // Without a logger, a higher level would make each routine move a warning of the application's process.
  return { level: 'debug', module, code: 'KEYS_MOVED', message }
}
