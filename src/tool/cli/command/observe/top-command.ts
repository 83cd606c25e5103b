/** `troupe top`: shows nodes, shards, keys and queues with their rates, and keeps them up to date. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeReport } from '../../../../api/runtime/nodes.ts'
import type { ClusterStatus, GroupStatus, MemberStatus, NamedQueueStats } from '../../../../contract/contract.ts'
import { busiestKeys } from '../../../server/diagnosis/diagnosis.ts'
import { findProblems } from '../../../server/diagnosis/problems.ts'
import { CLIENT_FLAGS, CREDENTIAL_FLAGS, withClient } from '../../client/client-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import { EXIT } from '../../line/failure.ts'
import { cut, elapsed, fittedColumns, size } from '../../terminal/text.ts'

const PATIENCE_MS = 2_000
/** How long the nodes count the calls of each key. */
const SAMPLE_MS = 100
const SHOWN_SHARDS = 8
const SHOWN_KEYS = 3
const SHOWN_QUEUES = 20

export const TOP_COMMAND: Command = {
  name: 'top',
  summary: 'watch nodes, shards, keys and queues',
  parameters: [],
  flags: {
    every: { value: 'DURATION', help: 'how often to look; default 1s' },
    once: { help: 'print one page and end, as without a terminal' },
    connect: CLIENT_FLAGS.connect,
    ...CREDENTIAL_FLAGS,
    namespace: CLIENT_FLAGS.namespace,
    help: CLIENT_FLAGS.help,
  },
  examples: [
    ['troupe top', 'until q or Ctrl-C'],
    ['troupe top | cat', 'one page of plain text'],
  ],
  notes: [
    `The busiest shards and keys and the fullest queues come first. A shard ranks by the higher of its two rates.
CALLS/S counts linearizable gets, sets, deletes and sent messages, in a sample of 0.1 s.
ENTRIES/S counts log entries: one has all writes of a moment.
GROWTH/S is by how much a queue becomes longer.`,
  ],
  run: (line, terminal) =>
    withClient(line, terminal, (client) => {
      const every = line.milliseconds('every', 100) ?? 1_000
      const isLive = terminal.screen !== undefined && !line.has('once')
      return isLive ? watch(client, terminal, every) : printOnce(client, terminal, every)
    }),
}

interface Look {
  readonly at: number
  /** The status of the cluster; undefined if no node answers. */
  readonly status: ClusterStatus | undefined
  readonly nodes: readonly NodeReport[]
  readonly queues: readonly NamedQueueStats[] | undefined
}

async function look(client: Client): Promise<Look> {
  const call = { timeout: PATIENCE_MS }
  const [status, nodes, queues] = await Promise.all([
    client.cluster.status(call).catch(() => undefined),
    client.cluster.nodes({ ...call, sampleMs: SAMPLE_MS }).catch(() => []),
    client.cluster.queueStats(call).catch(() => undefined),
  ])
  return { at: performance.now(), status, nodes, queues }
}

async function printOnce(client: Client, terminal: Terminal, every: number): Promise<number> {
  const before = await look(client)
  await sleep(every)
  const { width } = terminal
  for (const line of page(before, await look(client), width)) await terminal.print(line)
  return EXIT.done
}

async function watch(client: Client, terminal: Terminal, every: number): Promise<number> {
  const stop = new AbortController()
  terminal.interruption().addEventListener('abort', () => stop.abort(), { once: true })
  terminal.screen?.open(() => stop.abort())
  try {
    let before = await look(client)
    while (!stop.signal.aborted) {
      const now = await look(client)
      terminal.screen?.draw(page(before, now, terminal.width))
      if (now.status !== undefined) before = now
      await sleep(every, undefined, { signal: stop.signal }).catch(() => undefined)
    }
  } finally {
    terminal.screen?.close()
  }
  return EXIT.done
}

function page(before: Look, now: Look, width: number): readonly string[] {
  const { status, nodes, queues } = now
  if (status === undefined) return [cut('no node answers: start one, or look at the network', width)]
  const seconds = Math.max(0.001, (now.at - before.at) / 1000)
  const rates = ratesOf(before.status?.groups ?? [], status.groups, seconds)
  const up = status.members.filter(({ state }) => state === 'up').length
  const total = [...rates.values()].reduce((sum, rate) => sum + rate, 0)
  const problems = findProblems({ status, events: [], queues })
  return [
    cut(`cluster ${status.cluster}: ${up} of ${status.members.length} nodes up, ${rateText(total)} entries/s`, width),
    ...problems.map(({ severity, message }) => cut(`${severity === 'error' ? '!!' : '!'} ${message}`, width)),
    '',
    ...nodeLines(status, nodes, width),
    '',
    ...shardLines(status.groups, rates, nodes, width),
    '',
    ...keyLines(nodes, width),
    ...queueLines(before.queues ?? [], queues, { seconds, width }),
  ]
}

function nodeLines({ members, groups }: ClusterStatus, nodes: readonly NodeReport[], width: number): readonly string[] {
  const reports = new Map(nodes.map((report) => [report.node, report]))
  const rows = members.map((member) => nodeRow(member, reports.get(member.node), groups))
  return fittedColumns([['NODE', 'STATE', 'LEADS', 'ENGINE', 'MEMORY', 'SYNC', 'PEERS', 'DISK FREE'], ...rows], width)
}

function nodeRow(
  { node, state }: MemberStatus,
  report: NodeReport | undefined,
  groups: readonly GroupStatus[],
): readonly string[] {
  const leads = String(groups.filter(({ leader }) => leader === node).length)
  const facts = report?.facts
  if (facts === undefined) return [node, state, leads, '-', '-', '-', '-', '-']
  const { engineLoad, memoryBytes, disk, roundTrips } = facts
  const farthest = Object.values(roundTrips).reduce<number>((most, ms) => Math.max(most, ms ?? 0), 0)
  const [sync, free] = disk === undefined ? ['-', '-'] : [`${disk.syncMs.toFixed(1)} ms`, size(disk.freeBytes)]
  return [
    node,
    state,
    leads,
    `${Math.round(engineLoad * 100)} %`,
    size(memoryBytes),
    sync,
    `${farthest.toFixed(1)} ms`,
    free,
  ]
}

function ratesOf(
  before: readonly GroupStatus[],
  now: readonly GroupStatus[],
  seconds: number,
): ReadonlyMap<GroupStatus['shard'], number> {
  const earlier = new Map(before.map(({ shard, commitIndex }) => [shard, commitIndex]))
  return new Map(
    now.map(({ shard, commitIndex }) => [
      shard,
      Math.max(0, commitIndex - (earlier.get(shard) ?? commitIndex)) / seconds,
    ]),
  )
}

function shardLines(
  groups: readonly GroupStatus[],
  rates: ReadonlyMap<GroupStatus['shard'], number>,
  nodes: readonly NodeReport[],
  width: number,
): readonly string[] {
  const rateOf = ({ shard }: GroupStatus): number => rates.get(shard) ?? 0
  const callsOf = ({ shard }: GroupStatus): number =>
    nodes.reduce((sum, { facts }) => sum + (facts?.shardRates?.[shard] ?? 0), 0)
  // The sample misses rare calls, and those of topics and locks. The log has them.
  const loadOf = (group: GroupStatus): number => Math.max(callsOf(group), rateOf(group))
  const busiest = groups.toSorted((one, other) => loadOf(other) - loadOf(one)).slice(0, SHOWN_SHARDS)
  const rows = busiest.map((group) => [
    String(group.shard),
    group.leader ?? '(none)',
    rateText(callsOf(group)),
    rateText(rateOf(group)),
    group.replicas.join(' '),
  ])
  return fittedColumns([['SHARD', 'LEADER', 'CALLS/S', 'ENTRIES/S', 'REPLICAS'], ...rows], width)
}

function keyLines(nodes: readonly NodeReport[], width: number): readonly string[] {
  const rows = busiestKeys(nodes)
    .slice(0, SHOWN_KEYS)
    .map(({ name, key, calls, allCalls }) => [
      cut(JSON.stringify(key), 40),
      cut(name, 24),
      `${Math.round((100 * calls) / allCalls)} %`,
    ])
  return rows.length === 0 ? [] : [...fittedColumns([['KEY', 'OF', 'CALLS'], ...rows], width), '']
}

function queueLines(
  before: readonly NamedQueueStats[],
  queues: readonly NamedQueueStats[] | undefined,
  { seconds, width }: { readonly seconds: number; readonly width: number },
): readonly string[] {
  if (queues === undefined) return [cut('queues: no answer, because a shard has no leader', width)]
  if (queues.length === 0) return ['no queues']
  const lengthOf = ({ waiting, delayed, leased }: NamedQueueStats): number => waiting + delayed + leased
  const earlier = new Map(before.map((queue) => [queue.name, lengthOf(queue)]))
  const fullest = queues.toSorted((one, other) => lengthOf(other) - lengthOf(one)).slice(0, SHOWN_QUEUES)
  const rows = fullest.map((queue) => {
    const growth = (lengthOf(queue) - (earlier.get(queue.name) ?? lengthOf(queue))) / seconds
    const { name, waiting, dead, leased, delayed, consumers, oldestWaitingMs } = queue
    const oldest = waiting === 0 ? '-' : elapsed(oldestWaitingMs)
    const counts = [waiting, leased, dead].map(String)
    return [
      cut(name, 24),
      ...counts,
      `${growth > 0 ? '+' : ''}${rateText(growth)}`,
      oldest,
      String(consumers.length),
      String(delayed),
    ]
  })
  const heads = ['QUEUE', 'WAITING', 'LEASED', 'DEAD', 'GROWTH/S', 'OLDEST', 'WORKERS', 'DELAYED']
  return fittedColumns([heads, ...rows], width)
}

function rateText(rate: number): string {
  return Math.abs(rate) >= 10 || rate === 0 ? String(Math.round(rate)) : rate.toFixed(1)
}
