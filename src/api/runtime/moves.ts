/** Lists the moves of data in a cluster with their cost, and pauses, limits and cancels them. */

import { badArgument, checkChoice, checkIntegerOrInfinity, invalidArgument } from '../../base/argument.ts'
import { required } from '../../base/assert.ts'
import type { Duration } from '../../base/duration.ts'
import { isTroupeError } from '../../base/error.ts'
import { MEMBERS_LIMIT } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import {
  LEAST_BYTES_PER_SECOND,
  MOVE_ACTIONS,
  type MoveChange,
  type MovePlan,
  type PlannedMove,
} from '../../contract/model/moves.ts'
import { CALL_OPTIONS, checkedCall } from '../data/call.ts'
import { checkNode, goesOnAfter, type MemberParts, untilDone } from './members.ts'
import { id } from './option-value.ts'

/** Options of `troupe.cluster.moves`. */
export interface MovesOptions extends CallOptions<Duration> {
  /** The names of nodes that might join. The plan says what would move then. Nothing changes. */
  readonly adding?: readonly string[]
  /** The names of members that might leave. The plan says what would move then. Nothing changes. */
  readonly removing?: readonly string[]
  /** The zones that members or the nodes in `adding` might have, such as `{ n4: 'eu-west-1c' }`. Nothing changes. */
  readonly zones?: Readonly<Record<string, string>>
}

/** Options of `troupe.cluster.changeMoves`. */
export interface ChangeMovesOptions extends MoveChange, CallOptions<Duration> {}

const MOVES_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'adding', 'removing', 'zones'])
const CHANGE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'action', 'bytesPerSecond', 'concurrency'])
const ASK_MS: Millis = 50
/** How long to wait for the sizes of a node's shards. The plan then lacks them. */
const TIMEOUT_MS: Millis = 2000
/** How long a change may take by default. A move cannot be rolled back while one of its shards has no leader. */
const CHANGE_MS: Millis = 60_000

/** The size of a shard, and the node that sends its data. */
interface Source {
  readonly node: string
  readonly bytes: number
}

export async function planMoves(parts: MemberParts, given: MovesOptions): Promise<MovePlan> {
  const options = checkedCall('troupe.cluster.moves', given, MOVES_OPTIONS)
  const { adding = [], removing = [], zones = {}, ...call } = options
  const request = {
    type: 'plan',
    adding: checkNodes('adding', adding),
    removing: checkNodes('removing', removing),
    zones: checkZones(zones),
  } as const
  const plan = required((await parts.driver.nodes.change(request, call)).plan, 'a plan')
  if (plan.moves.length === 0) return { ...plan, bytes: 0 }
  const sources = await sourcesOf(parts, call)
  const moves = plan.moves.map((move): PlannedMove => {
    const size = sources.get(move.group)?.bytes
    return size === undefined ? move : { ...move, bytes: size * (move.kind === 'keys' ? 1 : move.to.length) }
  })
  const sent = new Map<string | undefined, number>()
  for (const { group, bytes = 0 } of moves) {
    const node = sources.get(group)?.node
    sent.set(node, (sent.get(node) ?? 0) + bytes)
  }
  const bytes = [...sent.values()].reduce((sum, each) => sum + each, 0)
  const { bytesPerSecond, concurrency = sent.size } = plan
  if (bytesPerSecond === undefined) return { ...plan, moves, bytes }
  // The nodes send at the same time, as far as `concurrency` lets them.
  const durationMs = Math.ceil((1000 * Math.max(bytes / concurrency, ...sent.values())) / bytesPerSecond)
  return { ...plan, moves, bytes, durationMs }
}

export async function changeMoves(parts: MemberParts, given: ChangeMovesOptions): Promise<void> {
  const options = checkedCall('troupe.cluster.changeMoves', given, CHANGE_OPTIONS)
  const { action, bytesPerSecond, concurrency, ...call } = options
  if (action !== undefined) checkChoice('action', action, MOVE_ACTIONS)
  if (bytesPerSecond !== undefined) checkIntegerOrInfinity('bytesPerSecond', bytesPerSecond, LEAST_BYTES_PER_SECOND)
  if (concurrency !== undefined) checkIntegerOrInfinity('concurrency', concurrency, 1)
  if ((action ?? bytesPerSecond ?? concurrency) === undefined)
    throw invalidArgument(
      'troupe.cluster.changeMoves needs `action`, `bytesPerSecond` or `concurrency`: pass one of them',
    )
  const { signal: _signal, timeout = CHANGE_MS, ...change } = options
  const late = 'the change of the moves has not ended within the `timeout`, but it may go on: see `troupe plan`'
  await untilDone(
    parts,
    { ...call, timeout },
    {
      ask: (attempt) => parts.driver.nodes.change({ type: 'moves', ...change }, attempt),
      limit: goesOnAfter(parts.clock.now() + timeout, late),
      pauseMs: ASK_MS,
    },
  )
}

function checkZones(zones: unknown): Readonly<Record<string, string>> {
  const isRecord = Object.prototype.toString.call(zones) === '[object Object]'
  const entries = Object.entries(Object(zones))
  if (!isRecord || entries.length > MEMBERS_LIMIT)
    throw badArgument('zones', `an object with the zones of at most ${MEMBERS_LIMIT} nodes`, zones)
  return Object.fromEntries(entries.map(([node, zone]) => [checkNode('zones', node), id(zone, `zones.${node}`)]))
}

/** Asks each member for the sizes of the groups that it leads. */
async function sourcesOf({ driver }: MemberParts, call: CallOptions): Promise<ReadonlyMap<number, Source>> {
  const sources = new Map<number, Source>()
  const limited = { ...call, timeout: Math.min(TIMEOUT_MS, call.timeout ?? TIMEOUT_MS) }
  const ask = async (node: string): Promise<void> => {
    try {
      for (const [group, bytes] of (await driver.nodes.ask(node, { type: 'sizes' }, limited)) ?? [])
        sources.set(group, { node, bytes })
    } catch (error) {
      if (!isTroupeError(error) || error.code === 'CLOSED') throw error
    }
  }
  await Promise.all((await driver.status(call)).members.map(({ node }) => ask(node)))
  return sources
}

function checkNodes(name: string, nodes: readonly string[]): readonly string[] {
  if (!Array.isArray(nodes) || nodes.length > MEMBERS_LIMIT)
    throw badArgument(name, `a list of at most ${MEMBERS_LIMIT} names of nodes`, nodes)
  return [...new Set(nodes.map((node) => checkNode(name, node)))]
}
