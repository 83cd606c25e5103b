/** Changes the members of the cluster: repeats a request until the cluster has carried it out. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import type { Duration } from '../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { isNodeId } from '../../base/identity.ts'
import { MEMBERS_LIMIT } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import type { RetryPorts } from '../../call/retry.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import type { LeaderChange, MemberChange, MemberProgress } from '../../contract/model/member.ts'
import { CALL_OPTIONS, checkedCall } from '../data/call.ts'
import { retryOutages } from '../data/waiting.ts'

export interface RemoveNodeOptions extends CallOptions<Duration> {
  /** Whether the cluster may have fewer than three copies of its data afterwards. Default: false. */
  readonly fewerCopies?: boolean
}

/** The options of `troupe.cluster.activateVersion`. */
export interface ActivateOptions extends CallOptions<Duration> {
  /** A member that is down, and whose version does not count. It must be upgraded before it can return. */
  readonly without?: string
}

const ACTIVATE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'without'])
const REMOVE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'fewerCopies'])
const LEADERSHIP: ReadonlySet<string> = new Set(['node', 'shard', 'to'])
/** The pause between two questions about the progress of a change. */
const ASK_MS: Millis = 250

/** The leaderships that `troupe.cluster.transferLeadership` moves. */
export type Leadership =
  /** Everything that a node leads. It goes to the node `to` where that has a replica, and otherwise to any node. */
  | { readonly node: string; readonly to?: string }
  /** The leadership of one shard. The node `to` must have a replica of the shard. */
  | { readonly shard: number; readonly to: string }

/** How long a transfer may take. Later, something keeps the node from leading, and the caller should know. */
const TRANSFER_MS: Millis = 30_000

export interface MemberParts extends RetryPorts {
  readonly driver: CompleteDriver
}

/** A change of the cluster that takes a while. */
interface Polled {
  /** Makes the request. `last` is the answer before, unless an outage lies between. */
  readonly ask: (call: CallOptions, last: MemberProgress | undefined) => Promise<MemberProgress>
  /** When to stop waiting for the change, and the error for that. Default: never. */
  readonly limit?: { readonly deadline: Millis; readonly error: (last: MemberProgress) => TroupeError }
  readonly pauseMs?: Millis
}

/** Repeats a request, also through outages, until the cluster has carried it out. */
export function untilDone(
  parts: MemberParts,
  options: CallOptions,
  { ask, limit, pauseMs = ASK_MS }: Polled,
): Promise<MemberProgress> {
  return retryOutages(parts, options, async (call) => {
    for (let last = await ask(call, undefined); ; last = await ask(call, last)) {
      if (last.isDone) return last
      if (limit !== undefined && parts.clock.now() >= limit.deadline) throw limit.error(last)
      await pause(parts, pauseMs, options.signal)
    }
  })
}

/** The limit of a change that may go on after the call has timed out. */
export function goesOnAfter(deadline: Millis, message: string): NonNullable<Polled['limit']> {
  return { deadline, error: () => new TroupeError('TIMEOUT', message, { outcome: 'unknown' }) }
}

export async function removeNode(
  parts: MemberParts,
  nodes: string | readonly string[],
  options: RemoveNodeOptions,
): Promise<void> {
  refuseUnknownOptions('troupe.cluster.removeNode', options, REMOVE_OPTIONS)
  const { fewerCopies = false, ...call } = options
  if (typeof fewerCopies !== 'boolean') throw badArgument('fewerCopies', 'true or false', fewerCopies)
  const given: readonly unknown[] = Array.isArray(nodes) ? nodes : [nodes]
  if (given.length === 0 || given.length > MEMBERS_LIMIT)
    throw badArgument('node', `the name of a node, or a list of 1 to ${MEMBERS_LIMIT} names`, nodes)
  const names = [...new Set(given.map((node) => checkNode('node', node)))]
  const checked = checkedCall('troupe.cluster.removeNode', call, CALL_OPTIONS)
  const deadline = deadlineOf(parts, checked)
  for (const [at, node] of names.entries()) {
    const others = at + 1 < names.length ? { others: names.slice(at + 1) } : {}
    await change(parts, { type: 'remove', node, fewerCopies, ...others }, checked, deadline)
  }
}

export async function activateVersion(parts: MemberParts, given: ActivateOptions): Promise<void> {
  const options = checkedCall('troupe.cluster.activateVersion', given, ACTIVATE_OPTIONS)
  const { without, ...call } = options
  const wanted = { type: 'activate', without: without === undefined ? without : checkNode('without', without) } as const
  await untilDone(parts, call, { ask: (attempt) => parts.driver.nodes.change(wanted, attempt) })
}

export async function replaceNode(parts: MemberParts, node: string, given: CallOptions<Duration>): Promise<void> {
  const options = checkedCall('troupe.cluster.replaceNode', given, CALL_OPTIONS)
  await change(parts, { type: 'replace', node: checkNode('node', node) }, options, deadlineOf(parts, options))
}

export async function transferLeadership(
  parts: MemberParts,
  leadership: Leadership,
  given: CallOptions<Duration>,
): Promise<void> {
  const options = checkedCall('troupe.cluster.transferLeadership', given, CALL_OPTIONS)
  const wanted = readLeadership(leadership)
  const error = ({ replicas }: MemberProgress): TroupeError => {
    const what = `${replicas} ${replicas === 1 ? 'shard has' : 'shards have'} not changed the leader`
    return new TroupeError(
      'TIMEOUT',
      `${what} within ${TRANSFER_MS / 1000} s: check with \`troupe status\` which nodes are up`,
    )
  }
  const limit = { deadline: parts.clock.now() + TRANSFER_MS, error }
  await untilDone(parts, options, { ask: (call) => parts.driver.nodes.change(wanted, call), limit })
}

function readLeadership(leadership: Partial<Record<'node' | 'shard' | 'to', unknown>>): LeaderChange {
  refuseUnknownOptions('troupe.cluster.transferLeadership', leadership, LEADERSHIP)
  const { node, shard, to } = leadership
  const target = to === undefined ? {} : { to: checkNode('to', to) }
  if (shard === undefined) return { type: 'lead', node: checkNode('node', node), ...target }
  if (node !== undefined) throw invalidArgument('`node` and `shard` exclude each other: leave one of them out')
  if (!Number.isSafeInteger(shard) || Number(shard) < 0) throw badArgument('shard', 'the number of a shard', shard)
  return { type: 'lead', shard: Number(shard), to: checkNode('to', to) }
}

export function checkNode(name: string, node: unknown): string {
  if (typeof node === 'string' && isNodeId(node)) return node
  throw badArgument(name, "the name of a node, such as 'n3'", node)
}

export function deadlineOf({ clock }: MemberParts, { timeout = Number.POSITIVE_INFINITY }: CallOptions): Millis {
  return clock.now() + timeout
}

async function change(
  parts: MemberParts,
  wanted: Extract<MemberChange, { readonly type: 'remove' | 'replace' }>,
  options: CallOptions,
  deadline: Millis,
): Promise<void> {
  const ask: Polled['ask'] = async (call, last) => {
    try {
      return await parts.driver.nodes.change(
        last === undefined ? wanted : { ...wanted, directory: last.directory },
        call,
      )
    } catch (error) {
      // The error means that the change is done, because the cluster then forgets the node.
      if (last !== undefined && isTroupeError(error, 'NOT_FOUND')) return { ...last, isDone: true }
      throw error
    }
  }
  const late = `${wanted.node} has not left within the \`timeout\`, but the change goes on: check with \`troupe status\` which nodes are up, and with \`troupe plan\` whether moves are paused`
  await untilDone(
    parts,
    { ...options, timeout: deadline - parts.clock.now() },
    { ask, limit: goesOnAfter(deadline, late) },
  )
}
