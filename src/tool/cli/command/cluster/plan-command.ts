/** `troupe plan`: lists the moves of data in a cluster, and pauses, limits and cancels them. */

import { defined } from '../../../../base/argument.ts'
import {
  LEAST_BYTES_PER_SECOND,
  MOVE_ACTIONS,
  type MoveChange,
  type MovePlan,
  type PlannedMove,
} from '../../../../contract/model/moves.ts'
import { describeLoss } from '../../../server/diagnosis/zones.ts'
import { CLIENT_FLAGS, callOptions, withClient } from '../../client/client-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { columns } from '../../terminal/layout.ts'
import { elapsed, size } from '../../terminal/text.ts'

/** How many of the finished moves the text shows. */
const MOST_FINISHED = 5
const LEAST_RATE = `${LEAST_BYTES_PER_SECOND / 1024}KiB`

export const PLAN_COMMAND: Command = {
  name: 'plan',
  summary: 'list the moves of data and their cost, or pause, limit or cancel them',
  parameters: [],
  flags: {
    add: { value: 'NODE,…', help: 'show what would move if these nodes joined; changes nothing' },
    remove: { value: 'NODE,…', help: 'show what would move if these nodes left; changes nothing' },
    zones: { value: 'NODE=ZONE,…', help: 'show what would move if these nodes had these zones; changes nothing' },
    pause: { help: 'let no move begin or end' },
    resume: { help: 'let the moves go on' },
    cancel: { help: 'roll the unfinished moves back, and pause' },
    rate: {
      value: 'SIZE',
      help: `let each node send this much a second for moves, such as 20MB; at least ${LEAST_RATE}, or none for no limit`,
    },
    concurrency: { value: 'COUNT', help: 'run at most this many moves at a time, or none for no limit' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe plan', 'the moves under way, and the last finished ones'],
    ['troupe plan --add n4', 'the cost of a further node'],
    ['troupe plan --add n4 --zones n4=eu-west-1c', 'the cost of a further node in this zone'],
    ['troupe plan --rate 20MB --concurrency 2', 'leaves more of the disks and the network to programs'],
    ['troupe plan --cancel', 'stops moves that do harm'],
  ],
  notes: [
    `Replicas move when nodes join or leave, and keys when shards are split or merged. The pause and the limits hold for
the whole cluster, also after restarts. While moves are paused, no node takes over the replicas of a lost one.`,
  ],
  run: (line, terminal) => {
    const change = changeOf(line)
    const [adding = [], removing = []] = [line.list('add'), line.list('remove')]
    if (change !== undefined && adding.length + removing.length > 0)
      throw line.wrong('--add and --remove change nothing, so they cannot be combined with flags that do')
    const zones = zonesOf(line)
    if (change !== undefined && Object.keys(zones).length > 0)
      throw line.wrong('--zones changes nothing, so it cannot be combined with flags that do')
    return withClient(line, terminal, async (client) => {
      if (change !== undefined) await client.cluster.changeMoves({ ...change, ...callOptions(line) })
      const plan = await client.cluster.moves({ adding, removing, zones, ...callOptions(line) })
      return { json: plan, text: () => describe(plan) }
    })
  },
}

function zonesOf(line: CommandLine): Readonly<Record<string, string>> {
  const pairs = (line.list('zones') ?? []).map((pair) => {
    const [, node, zone] = /^([^=]+)=(.+)$/.exec(pair) ?? []
    if (node !== undefined && zone !== undefined) return [node, zone] as const
    throw line.wrong(`--zones must list nodes with their zones, such as n4=eu-west-1c, got '${pair}'`)
  })
  return Object.fromEntries(pairs)
}

function changeOf(line: CommandLine): MoveChange | undefined {
  const [action, another] = MOVE_ACTIONS.filter((flag) => line.has(flag))
  if (another !== undefined) throw line.wrong(`--${action} and --${another} exclude each other`)
  const isNone = (flag: string): boolean => line.text(flag)?.toLowerCase() === 'none'
  const bytesPerSecond = isNone('rate') ? Number.POSITIVE_INFINITY : rateOf(line)
  const concurrency = isNone('concurrency') ? Number.POSITIVE_INFINITY : line.count('concurrency', 1)
  if ((action ?? bytesPerSecond ?? concurrency) === undefined) return undefined
  return defined({ action, bytesPerSecond, concurrency })
}

function rateOf(line: CommandLine): number | undefined {
  const given = line.text('rate')
  if (given === undefined) return undefined
  const [, count, unit = '', binary] = /^(\d+(?:\.\d+)?) ?([kmg])(i)?b(?:\/s)?$/i.exec(given.trim()) ?? []
  const bytes = Math.round(
    Number(count) * (binary === undefined ? 1000 : 1024) ** ('kmg'.indexOf(unit.toLowerCase()) + 1),
  )
  if (bytes < LEAST_BYTES_PER_SECOND)
    throw line.wrong(`--rate must be at least ${LEAST_RATE} (${size(LEAST_BYTES_PER_SECOND)}), got '${given}'`)
  if (Number.isSafeInteger(bytes)) return bytes
  throw line.wrong(`--rate must be a size with a unit, such as 500kB or 20MB, or none, got '${given}'`)
}

async function describe(plan: MovePlan): Promise<string> {
  const { moves, finished, criticalZones = [] } = plan
  const zones = new Map(Object.entries(plan.zones ?? {}))
  const rows = moves.map((move) => [
    String(move.shard),
    stepOf(move, zones),
    move.bytes === undefined ? '?' : size(move.bytes),
  ])
  const certificates = finished.slice(0, MOST_FINISHED).map(({ at, shard, to, keys, digest }) => {
    return [new Date(at).toISOString(), String(shard), String(to), String(keys ?? '?'), digest ?? '?']
  })
  return [
    [summaryOf(plan), ...criticalZones.map((zone) => `by this plan, ${describeLoss(zone)}`)].join('\n'),
    ...(rows.length === 0 ? [] : [await columns([['SHARD', 'MOVE', 'AT MOST'], ...rows])]),
    ...(finished.length === 0
      ? []
      : [await columns([['FINISHED', 'FROM SHARD', 'TO', 'KEYS', 'DIGEST'], ...certificates])]),
  ].join('\n\n')
}

function summaryOf({ moves, bytes = 0, durationMs, isPaused, bytesPerSecond, concurrency }: MovePlan): string {
  const count = `${moves.length} ${moves.length === 1 ? 'move' : 'moves'} of at most ${size(bytes)}`
  return [
    moves.length === 0 ? 'nothing has to move' : count,
    ...(durationMs === undefined ? [] : [`about ${elapsed(durationMs)}`]),
    ...(bytesPerSecond === undefined ? [] : [`${size(bytesPerSecond)} a second for each node`]),
    ...(concurrency === undefined ? [] : [`${concurrency} at a time`]),
    ...(isPaused ? ["paused until 'troupe plan --resume'"] : []),
  ].join(', ')
}

function stepOf(move: PlannedMove, zones: ReadonlyMap<string, string>): string {
  if (move.kind === 'keys')
    return `keys from ${move.first.key} of ${move.first.map} on to shard ${move.to}${move.isCancelled ? ' (cancelled)' : ''}`
  const named = (node: string): string => (zones.has(node) ? `${node} (${zones.get(node)})` : node)
  const [from, to] = [move.from.map(named).join(' '), move.to.map(named).join(' ')]
  if (from === '' || to === '') return from === '' ? `new replica on ${to}` : `no replica on ${from}`
  return `replica from ${from} to ${to}`
}
