/** `troupe top`: shows nodes, shards, keys and queues with their rates, and keeps them up to date. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeReport } from '../../../../api/runtime/nodes.ts'
import type { ClusterStatus, GroupStatus, MemberStatus, NamedQueueStats } from '../../../../contract/contract.ts'
import { busiestKeys } from '../../../server/diagnosis/diagnosis.ts'
import { findProblems } from '../../../server/diagnosis/problems.ts'
import { isShownQueue } from '../../../server/workflow/data.ts'
import { CLIENT_FLAGS, CREDENTIAL_FLAGS, onCluster } from '../../client/client-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import type { Result } from '../../line/result.ts'
import { type Layout, loadLayout } from '../../terminal/layout.ts'
import { elapsed, size } from '../../terminal/text.ts'

const TIMEOUT_MS = 2_000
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
CALLS/S counts linearizable gets, sets, deletes and sent messages, in a sample of 0.1 s. ENTRIES/S counts log entries:
each holds a batch of writes. GROWTH/S is how fast a queue grows.`,
  ],
  run: onCluster((client, line, terminal) =>
    showPages(line, terminal, { look: () => look(client), page, isAnswered: ({ status }) => status !== undefined }),
  ),
}

/** Makes the pages of `troupe top`, each of two looks. */
export interface Pages<Seen> {
  readonly look: () => Promise<Seen>
  readonly page: (before: Seen, now: Seen, layout: Layout) => readonly string[]
  /** Whether a later look can be compared with this one. */
  readonly isAnswered: (seen: Seen) => boolean
}

export function showPages<Seen>(line: CommandLine, terminal: Terminal, pages: Pages<Seen>): Promise<Result> {
  const every = line.milliseconds('every', 100) ?? 1_000
  const isLive = terminal.screen !== undefined && !line.has('once')
  return isLive ? watch(pages, terminal, every) : lookOnce(pages, terminal, every)
}

interface Look {
  readonly at: number
  /** The status of the cluster; undefined if no node answers. */
  readonly status: ClusterStatus | undefined
  readonly nodes: readonly NodeReport[]
  readonly queues: readonly NamedQueueStats[] | undefined
}

async function look(client: Client): Promise<Look> {
  const call = { timeout: TIMEOUT_MS }
  const [status, nodes, queues] = await Promise.all([
    client.cluster.status(call).catch(() => undefined),
    client.cluster.nodes({ ...call, sample: SAMPLE_MS }).catch(() => []),
    client.cluster.queueStats(call).catch(() => undefined),
  ])
  return { at: performance.now(), status, nodes, queues }
}

async function lookOnce<Seen>(pages: Pages<Seen>, terminal: Terminal, every: number): Promise<Result> {
  const before = await pages.look()
  await sleep(every)
  return { text: pages.page(before, await pages.look(), await loadLayout(terminal.width)) }
}

async function watch<Seen>(pages: Pages<Seen>, terminal: Terminal, every: number): Promise<Result> {
  const stop = new AbortController()
  terminal.interruption().addEventListener('abort', () => stop.abort(), { once: true })
  terminal.screen?.open(() => stop.abort())
  try {
    let before = await pages.look()
    while (!stop.signal.aborted) {
      const now = await pages.look()
      terminal.screen?.draw(pages.page(before, now, await loadLayout(terminal.width)))
      if (pages.isAnswered(now)) before = now
      await sleep(every, undefined, { signal: stop.signal }).catch(() => undefined)
    }
  } finally {
    terminal.screen?.close()
  }
  return {}
}

function page(before: Look, now: Look, layout: Layout): readonly string[] {
  const { status, nodes, queues } = now
  if (status === undefined) return [layout.cut('no node answers: start one, or look at the network')]
  const seconds = Math.max(0.001, (now.at - before.at) / 1000)
  const rates = ratesOf(before.status?.groups ?? [], status.groups, seconds)
  const up = status.members.filter(({ state }) => state === 'up').length
  const total = [...rates.values()].reduce((sum, rate) => sum + rate, 0)
  const problems = findProblems({ status, events: [], queues })
  return [
    layout.cut(`cluster ${status.cluster}: ${up} of ${status.members.length} nodes up, ${rateText(total)} entries/s`),
    ...problems.map(({ severity, message }) => layout.cut(`${severity === 'error' ? '!!' : '!'} ${message}`)),
    '',
    ...nodeLines(status, nodes, layout),
    '',
    ...shardLines(status.groups, rates, nodes, layout),
    '',
    ...keyLines(nodes, layout),
    ...queueLines(before.queues ?? [], queues?.filter(isShownQueue), seconds, layout),
  ]
}

function nodeLines(
  { members, groups }: ClusterStatus,
  nodes: readonly NodeReport[],
  layout: Layout,
): readonly string[] {
  const reports = new Map(nodes.map((report) => [report.node, report]))
  const rows = members.map((member) => nodeRow(member, reports.get(member.node), groups))
  return layout.fitted([['NODE', 'STATE', 'LEADS', 'ENGINE', 'MEMORY', 'SYNC', 'PEERS', 'DISK FREE'], ...rows])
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
  layout: Layout,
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
  return layout.fitted([['SHARD', 'LEADER', 'CALLS/S', 'ENTRIES/S', 'REPLICAS'], ...rows])
}

function keyLines(nodes: readonly NodeReport[], layout: Layout): readonly string[] {
  const rows = busiestKeys(nodes)
    .slice(0, SHOWN_KEYS)
    .map(({ name, key, calls, allCalls }) => [
      layout.cut(JSON.stringify(key), 40),
      layout.cut(name, 24),
      `${Math.round((100 * calls) / allCalls)} %`,
    ])
  return rows.length === 0 ? [] : [...layout.fitted([['KEY', 'OF', 'CALLS'], ...rows]), '']
}

export function queueLines(
  before: readonly NamedQueueStats[],
  queues: readonly NamedQueueStats[] | undefined,
  seconds: number,
  layout: Layout,
): readonly string[] {
  if (queues === undefined) return [layout.cut('queues: no answer, because a shard has no leader')]
  if (queues.length === 0) return ['no queues']
  const lengthOf = ({ waiting, delayed, leased }: NamedQueueStats): number => waiting + delayed + leased
  const earlier = new Map(before.map((queue) => [queue.name, lengthOf(queue)]))
  const fullest = queues.toSorted((one, other) => lengthOf(other) - lengthOf(one)).slice(0, SHOWN_QUEUES)
  const rows = fullest.map((queue) => {
    const growth = (lengthOf(queue) - (earlier.get(queue.name) ?? lengthOf(queue))) / seconds
    const { name, waiting, dead, leased, delayed, consumers, oldestWaitingMs, unknown = [] } = queue
    const oldest = waiting === 0 || unknown.includes('oldestWaitingMs') ? '-' : elapsed(oldestWaitingMs)
    const counts = [waiting, leased, dead].map(String)
    return [
      layout.cut(name, 24),
      ...counts,
      `${growth > 0 ? '+' : ''}${rateText(growth)}`,
      oldest,
      unknown.includes('consumers') ? '-' : String(consumers.length),
      String(delayed),
    ]
  })
  const heads = ['QUEUE', 'WAITING', 'LEASED', 'DEAD', 'GROWTH/S', 'OLDEST', 'WORKERS', 'DELAYED']
  return layout.fitted([heads, ...rows])
}

function rateText(rate: number): string {
  return Math.abs(rate) >= 10 || rate === 0 ? String(Math.round(rate)) : rate.toFixed(1)
}
