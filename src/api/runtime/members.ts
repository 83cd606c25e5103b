/** Changes the members of the cluster: repeats a request until the cluster has carried it out. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { isNodeId } from '../../base/identity.ts'
import { isHashRanged, isRanged } from '../../base/key/ranged-name.ts'
import { MEMBERS_LIMIT } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import type { LeaderChange, MemberChange } from '../../contract/model/member.ts'
import { CALL_OPTIONS, checkCall } from '../data/call.ts'
import { checkKey } from '../data/key.ts'
import type { MapDefinition } from '../data/map/map.ts'
import { retryOutages, type WaitingParts } from '../data/waiting.ts'

export interface RemoveNodeOptions extends CallOptions {
  /** Whether the cluster may have fewer than three copies of its data afterwards. Default: false. */
  readonly fewerCopies?: boolean
}

/** The options of `troupe.cluster.activateVersion`. */
export interface ActivateOptions extends CallOptions {
  /** A member that is down, and whose version does not count. It must be upgraded before it can return. */
  readonly without?: string
}

const ACTIVATE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'without'])
const REMOVE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'fewerCopies'])
const LEADERSHIP: ReadonlySet<string> = new Set(['node', 'shard', 'to'])
/** The pause between two questions about the progress of a change. */
export const ASK_MS: Millis = 250

/** The leaderships that `troupe.cluster.transferLeadership` moves. */
export type Leadership =
  /** Everything that a node leads. It goes to the node `to` where that has a replica, and otherwise to any node. */
  | { readonly node: string; readonly to?: string }
  /** The leadership of one shard. The node `to` must have a replica of the shard. */
  | { readonly shard: number; readonly to: string }

/** How long a transfer may take. Later, something keeps the node from leading, and the caller should know. */
const TRANSFER_MS: Millis = 30_000

export interface MemberParts extends WaitingParts {
  readonly driver: CompleteDriver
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
  checkCall('troupe.cluster.removeNode', call, CALL_OPTIONS)
  const deadline = deadlineOf(parts, call)
  for (const [at, node] of names.entries()) {
    const others = at + 1 < names.length ? { others: names.slice(at + 1) } : {}
    await change(parts, { type: 'remove', node, fewerCopies, ...others }, call, deadline)
  }
}

export async function activateVersion(parts: MemberParts, options: ActivateOptions): Promise<void> {
  checkCall('troupe.cluster.activateVersion', options, ACTIVATE_OPTIONS)
  const { without, ...call } = options
  const wanted = { type: 'activate', without: without === undefined ? without : checkNode('without', without) } as const
  await retryOutages(parts, call, async (attempt) => {
    while (!(await parts.driver.nodes.change(wanted, attempt)).isDone) await pause(parts, ASK_MS, call.signal)
  })
}

export async function replaceNode(parts: MemberParts, node: string, options: CallOptions): Promise<void> {
  checkCall('troupe.cluster.replaceNode', options, CALL_OPTIONS)
  await change(parts, { type: 'replace', node: checkNode('node', node) }, options, deadlineOf(parts, options))
}

export async function transferLeadership(
  parts: MemberParts,
  leadership: Leadership,
  options: CallOptions,
): Promise<void> {
  const method = 'troupe.cluster.transferLeadership'
  checkCall(method, options, CALL_OPTIONS)
  const wanted = readLeadership(leadership)
  const deadline = parts.clock.now() + TRANSFER_MS
  await retryOutages(parts, options, async (call) => {
    for (;;) {
      const { isDone, replicas } = await parts.driver.nodes.change(wanted, call)
      if (isDone) return
      if (parts.clock.now() >= deadline) {
        const what = `${replicas} ${replicas === 1 ? 'shard has' : 'shards have'} not changed the leader`
        throw new TroupeError(
          'TIMEOUT',
          `${what} within ${TRANSFER_MS / 1000} s: check with \`troupe status\` which nodes are up`,
        )
      }
      await pause(parts, ASK_MS, options.signal)
    }
  })
}

/** The definition of a map with `sharding: 'range'`, whatever its values are. */
export type OrderedMap = Pick<MapDefinition<unknown>, 'kind' | 'name'>

/** Splits a range shard at a key, or merges two there. Resolves once the keys have moved. */
export async function changeRanges(
  parts: MemberParts,
  { type, map, key }: { readonly type: 'split' | 'merge'; readonly map: OrderedMap; readonly key: string },
  options: CallOptions,
): Promise<void> {
  checkCall(`troupe.cluster.${type}`, options, CALL_OPTIONS)
  const name = map?.name
  const rule = "a map that is defined with `sharding: 'range'`"
  if (typeof name !== 'string') throw badArgument('map', rule, map, { remedy: 'pass the result of `defineMap`' })
  const remedy = isHashRanged(name) ? { remedy: 'change its shards with `troupe.cluster.resize`' } : undefined
  if (!isRanged(name) || remedy !== undefined) throw badArgument('map', rule, name, remedy)
  checkKey(key)
  await moveKeys(parts, { type, map: name, key }, options, deadlineOf(parts, options))
}

/** Repeats the request for a split or a merge until its keys have moved. */
export async function moveKeys(
  parts: MemberParts,
  wanted: Extract<MemberChange, { readonly type: 'split' | 'merge' }>,
  options: CallOptions,
  deadline: Millis,
): Promise<void> {
  let cancelled: number | undefined
  await retryOutages(parts, options, async (call) => {
    for (;;) {
      const progress = await parts.driver.nodes.change({ ...wanted, cancelled }, call)
      if (progress.isDone) return
      cancelled ??= progress.cancelled
      if (parts.clock.now() >= deadline) {
        const message = `the ${wanted.type} has not ended within the \`timeout\`, but it may go on: check with \`troupe plan\``
        throw new TroupeError('TIMEOUT', message, { outcome: 'unknown' })
      }
      await pause(parts, ASK_MS, options.signal)
    }
  })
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
  await retryOutages(parts, { ...options, timeout: deadline - parts.clock.now() }, async (call) => {
    let hasBegun = false
    let next = wanted
    for (;;) {
      try {
        const { isDone, directory } = await parts.driver.nodes.change(next, call)
        if (isDone) return
        next = { ...wanted, directory }
      } catch (error) {
        // The error means that the change is done, because the cluster then forgets the node.
        if (hasBegun && isTroupeError(error, 'NOT_FOUND')) return
        throw error
      }
      hasBegun = true
      if (parts.clock.now() >= deadline) {
        const message = `${wanted.node} has not left within the \`timeout\`, but the change goes on: check with \`troupe status\` which nodes are up, and with \`troupe plan\` whether moves are paused`
        throw new TroupeError('TIMEOUT', message, { outcome: 'unknown' })
      }
      await pause(parts, ASK_MS, options.signal)
    }
  })
}
