/** The cluster at a glance: problems first, then nodes with their links, and which node leads which shard. */

import type { VNode } from 'preact'
import type { Page } from '../../src/tool/server/schema/answer/basic.ts'
import type { ClusterAnswer, NodeAnswer, Problem } from '../../src/tool/server/schema/answer/cluster.ts'
import type { QueueItem } from '../../src/tool/server/schema/answer/queues.ts'
import { isLost, useLive } from '../api/live.ts'
import { amount, bytes, percent } from '../number.ts'
import { Missing, Silent } from '../part/failure.tsx'
import { Latency } from '../part/latency.tsx'
import { Moves } from '../part/moves.tsx'
import { SeriesChart } from '../part/series.tsx'
import { Shards } from '../part/shards.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Empty, NodeLink, State, type Tone } from '../part/text.tsx'
import { summaryOf } from '../summary.ts'
import { duration, fullTime } from '../time.ts'
import { queueColumns } from './queues.tsx'

/** The most columns for links. With more nodes, a column for each link would be too wide. */
const MOST_LINK_COLUMNS = 5
const TONES: Readonly<Record<NodeAnswer['state'], Tone>> = {
  up: 'good',
  starting: 'warning',
  recovering: 'warning',
  down: 'bad',
}
const EXTENTS = { all: 'yes', some: 'for some keys', none: 'no' } as const
const WRITTEN = [['All nodes', 'chart-1', 'troupe_log_bytes_total']] as const
const CORES = [['All nodes', 'chart-1', 'troupe_cpu_seconds_total']] as const
const SCORE_COLUMN: Column<NodeAnswer> = {
  title: 'Score',
  isNumber: true,
  width: 80,
  cell: ({ facts }) => facts && roundTrip(facts.scoreMs),
}
const ZONE_COLUMN: Column<NodeAnswer> = { title: 'Zone', width: 120, cell: ({ zone }) => zone }
export const PROGRAM_LATENCIES = [
  ['Calls of programs', 'calls'],
  ['Handlers of programs', 'handlers'],
] as const
const LATENCIES = [['Commits of writes', 'commit'], ['Writes to disks', 'sync'], ...PROGRAM_LATENCIES] as const
const FULLEST = 'queues?sort=waiting&order=desc&limit=8'

export function OverviewPage(): VNode {
  const { answer, error } = useLive<ClusterAnswer>('cluster')
  if (answer === undefined) return <Missing error={error} />
  return (
    <>
      <h1 class="summary">{summaryOf(answer)}</h1>
      <Silent nodes={answer.silent.filter((node) => isUp(answer, node))} />
      <Problems problems={answer.problems} now={answer.now} />
      <Accepted answer={answer} />
      <section>
        <h2>Nodes</h2>
        <Table isFitted caption="Nodes" columns={nodeColumns(answer)} items={answer.nodes} keyOf={({ node }) => node} />
      </section>
      <Backup answer={answer} />
      <Moves plan={answer.moves} now={answer.now} />
      <div class="pair">
        <SeriesChart title="Written to the logs per second" lines={WRITTEN} unit={{ format: bytes, least: 10_000 }} />
        <SeriesChart title="Processor cores in use" lines={CORES} unit={{ format: amount, least: 1 }} />
      </div>
      <div class="pair">
        <section>
          <h2>Leaders</h2>
          <Shards nodes={answer.nodes} groups={answer.groups} />
        </section>
        <section>
          <h2>Fullest queues</h2>
          <Fullest />
        </section>
      </div>
      <Latency charts={LATENCIES} />
    </>
  )
}

/** While nodes are out of reach, says what this side of the cluster accepts. The others may accept something else. */
function Accepted({ answer }: { readonly answer: ClusterAnswer }): VNode | null {
  const { accepts, nodes } = answer
  const away = nodes.filter(({ state }) => state === 'down').map(({ node }) => node)
  if (accepts === undefined || away.length === 0) return null
  const here = nodes.filter(({ state }) => state !== 'down').map(({ node }) => node)
  const { strong, stale, staleMs, eventual, paxos } = accepts
  const age = strong === 'all' || staleMs === undefined ? '' : `, ${duration(Math.max(1_000, staleMs))} old`
  const parts = [
    { title: 'Strong maps, queues, locks', text: EXTENTS[strong] },
    { title: 'Stale reads', text: `${EXTENTS[stale]}${age}` },
    { title: 'Eventual maps', text: eventual ? 'yes' : 'no' },
    { title: 'Paxos maps', text: paxos ? 'yes' : 'no' },
  ]
  return (
    <section>
      <h2>Accepted by {here.join(', ')}</h2>
      <Table
        caption="Calls that these nodes accept"
        columns={parts.map(({ title, text }) => ({ title, cell: () => text }))}
        items={[accepts]}
        keyOf={() => 'accepts'}
      />
      <p class="note">
        If {away.join(', ')} {away.length === 1 ? 'runs' : 'run'}, see there what the other side accepts.
      </p>
    </section>
  )
}

function Backup({ answer: { backup } }: { readonly answer: ClusterAnswer }): VNode | null {
  if (backup === undefined) return null
  const { last, everyMs, target } = backup
  const columns = [
    {
      title: 'Last good backup',
      width: 160,
      cell: () => (last === undefined ? 'none known' : `${duration(Math.max(1_000, last.ageMs))} old`),
    },
    { title: 'Size', width: 120, cell: () => last && bytes(last.bytes) },
    { title: 'Interval', width: 120, cell: () => duration(everyMs) },
    { title: 'Target', cell: () => <span class="name">{target}</span> },
  ]
  return (
    <section>
      <h2>Backups</h2>
      <Table caption="Backups" columns={columns} items={[backup]} keyOf={() => 'backup'} />
    </section>
  )
}

export function NodeState({ node, state, role, isLeaving, slow }: NodeAnswer): VNode {
  const servedBy = useLive<ClusterAnswer>('cluster').answer?.servedBy
  if (isLost.value)
    return node === servedBy ? <State tone="bad">silent</State> : <State tone="quiet">was {state}</State>
  return state === 'up' && (isLeaving || slow) ? (
    <State tone="warning">{isLeaving ? 'leaving' : 'slow'}</State>
  ) : (
    <State tone={TONES[state]}>{role === undefined ? state : `${state}, ${role}`}</State>
  )
}

function isUp({ nodes }: ClusterAnswer, name: string): boolean {
  return nodes.some(({ node, state }) => node === name && (state === 'up' || state === 'starting'))
}

export function Problems({
  problems,
  now,
}: {
  readonly problems: readonly Problem[]
  readonly now: number
}): VNode | null {
  if (problems.length === 0) return null
  return (
    <section>
      <h2 class="unseen">Problems</h2>
      <ul class="problems">
        {problems.map(({ code, severity, message, since }) => (
          <li key={`${code} ${message}`} class={`problem ${severity}`}>
            <State tone={severity === 'error' ? 'bad' : 'warning'}>{severity === 'error' ? 'Error' : 'Warning'}</State>
            <p>{message}</p>
            <p class="note">
              <span class="code">{code}</span> for{' '}
              <time dateTime={new Date(since).toISOString()} title={`since ${fullTime(since)}`}>
                {duration(Math.max(1_000, Math.floor((now - since) / 1000) * 1000))}
              </time>
            </p>
          </li>
        ))}
      </ul>
    </section>
  )
}

export function Fullest(): VNode {
  const { answer, error } = useLive<Page<QueueItem>>(FULLEST)
  if (answer === undefined) return <Missing error={error} />
  if (answer.total === 0) return <Empty>There is no queue yet.</Empty>
  const shown = ['Queue', 'Waiting', 'Dead letters', 'Oldest waits']
  const columns = queueColumns(false).filter(({ title }) => shown.includes(title))
  return <Table caption="The fullest queues" columns={columns} items={answer.items} keyOf={({ queue }) => queue} />
}

function nodeColumns({ nodes, groups, now }: ClusterAnswer): readonly Column<NodeAnswer>[] {
  const leads = (node: string): number => groups.filter(({ leader }) => leader === node).length
  return [
    { title: 'Node', width: 120, cell: ({ node }) => <NodeLink node={node} /> },
    ...(nodes.some(({ zone }) => zone !== undefined) ? [ZONE_COLUMN] : []),
    { title: 'State', width: 120, cell: (node) => <NodeState {...node} /> },
    { title: 'Leads', isNumber: true, width: 84, cell: ({ node }) => `${leads(node)} of ${groups.length}` },
    ...(nodes.length > 1 ? [SCORE_COLUMN] : []),
    ...linkColumns(nodes),
    { title: 'Engine busy', isNumber: true, width: 104, cell: ({ facts }) => facts && percent(facts.engineLoad) },
    { title: 'Memory', isNumber: true, width: 92, cell: ({ facts }) => facts && bytes(facts.memoryBytes) },
    { title: 'Runs for', isNumber: true, width: 108, cell: ({ facts }) => facts && duration(now - facts.startedAt) },
    { title: 'Version', width: 84, cell: ({ facts }) => facts?.version },
    { title: 'Address', cell: ({ address }) => <span class="code">{address}</span> },
  ]
}

/** Returns the columns with round-trip times: a column for each other node, or only the slowest link of each node. */
function linkColumns(nodes: readonly NodeAnswer[]): readonly Column<NodeAnswer>[] {
  if (nodes.length === 1) return []
  if (nodes.length > MOST_LINK_COLUMNS) {
    const slowest = ({ facts }: NodeAnswer): number =>
      Math.max(0, ...Object.values(facts?.roundTrips ?? {}).map((ms) => ms ?? 0))
    return [
      { title: 'Slowest link', isNumber: true, width: 104, cell: (node) => node.facts && roundTrip(slowest(node)) },
    ]
  }
  return nodes.map(({ node: to }) => ({
    title: `To ${to}`,
    isNumber: true,
    width: 88,
    cell: ({ node, facts }) => (node === to ? <span class="none">·</span> : facts && roundTrip(facts.roundTrips[to])),
  }))
}

export function roundTrip(ms: number | undefined): VNode {
  return ms === undefined ? <span class="none">–</span> : <span>{ms.toFixed(ms < 10 ? 2 : 0)} ms</span>
}
