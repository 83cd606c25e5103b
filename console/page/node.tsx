/** One node: its load, its latency, its shards and its links to the others. */

import type { VNode } from 'preact'
import type { ClusterAnswer, NodeAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import { address, linkTo } from '../address.ts'
import { isLost, useLive } from '../api/live.ts'
import { amount, bytes, count, percent } from '../number.ts'
import { Missing, Silent } from '../part/failure.tsx'
import { Figures } from '../part/figures.tsx'
import { Latency } from '../part/latency.tsx'
import { SeriesChart } from '../part/series.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Empty, Fact, NodeLink, State, Time } from '../part/text.tsx'
import { duration } from '../time.ts'
import { NodeState, Problems, roundTrip } from './overview.tsx'

type Group = ClusterAnswer['groups'][number]

interface NodeProps {
  readonly member: NodeAnswer
  readonly answer: ClusterAnswer
}

const CORES = [['Process', 'chart-1', 'troupe_cpu_seconds_total']] as const
const MEMORY = [['Process', 'chart-1', 'troupe_resident_bytes']] as const
const LATENCIES = [
  ['Commits of the shards that it leads', 'commit'],
  ['Writes to its disk', 'sync'],
  ['Delay of its engine', 'engine'],
  ['Delay of its application', 'application'],
  ['Calls of its application', 'calls'],
  ['Handlers of its application', 'handlers'],
] as const

export function NodePage(): VNode {
  const node = address.value.query.get('node') ?? ''
  const { answer, error } = useLive<ClusterAnswer>('cluster')
  const member = answer?.nodes.find((each) => each.node === node)
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('overview')}>Overview</a>
        </p>
        <h1 class="name">{node}</h1>
        {member !== undefined && <NodeState {...member} />}
        {member !== undefined && <a href={linkTo('logs', { filter: node })}>Log</a>}
      </header>
      {answer === undefined && <Missing error={error} />}
      {answer !== undefined &&
        (member === undefined ? (
          <Empty>The cluster has no such node.</Empty>
        ) : (
          <Node member={member} answer={answer} />
        ))}
    </>
  )
}

function Node({ member, answer }: NodeProps): VNode {
  const { node, state, facts } = member
  const groups = answer.groups.filter(({ replicas }) => replicas.includes(node))
  const problems = answer.problems.filter(({ message }) =>
    message.match(/[\w.-]*[\w-]/g)?.some((word) => word === node),
  )
  return (
    <>
      {state !== 'down' && facts === undefined && <Silent nodes={[node]} />}
      <Problems problems={problems} now={answer.now} />
      <Load member={member} answer={answer} />
      {state !== 'down' && (
        <>
          <div class="pair">
            <SeriesChart title="Processor cores in use" node={node} lines={CORES} unit={{ format: amount, least: 1 }} />
            <SeriesChart title="Memory" node={node} lines={MEMORY} unit={{ format: bytes, least: 1e8 }} />
          </div>
          <Latency charts={LATENCIES} query={{ node }} />
        </>
      )}
      <div class="pair">
        <section>
          <h2>Shards</h2>
          <Table caption="Shards" columns={shardColumns(member)} items={groups} keyOf={({ shard }) => `${shard}`} />
        </section>
        <div>
          <Links member={member} answer={answer} />
          <Process member={member} answer={answer} />
        </div>
      </div>
    </>
  )
}

function Load({ member: { node, facts, isDiskFull }, answer: { groups, now } }: NodeProps): VNode {
  const leads = ['Leads', `${groups.filter(({ leader }) => leader === node).length} of ${groups.length}`] as const
  if (facts === undefined) return <Figures figures={[leads]} />
  const { engineLoad, memoryBytes, memoryLimitBytes, isMemoryShort, disk, startedAt } = facts
  return (
    <Figures
      figures={[
        leads,
        ['Engine busy', percent(engineLoad)],
        ['Memory', `${bytes(memoryBytes)} of ${bytes(memoryLimitBytes)}`, isMemoryShort ? 'bad' : undefined],
        ['Disk', disk ? `${bytes(disk.freeBytes)} free` : 'none', isDiskFull ? 'bad' : undefined],
        ['Runs for', duration(now - startedAt)],
      ]}
    />
  )
}

function shardColumns({ node, state }: NodeAnswer): readonly Column<Group>[] {
  const role = ({ leader }: Group): VNode => {
    if (state === 'down' || isLost.value) return <State tone="quiet">unknown</State>
    if (leader === undefined) return <State tone="bad">no leader</State>
    if (leader === node) return <State tone="good">leads</State>
    return (
      <State tone="quiet">
        follows <NodeLink node={leader} />
      </State>
    )
  }
  return [
    { title: 'Shard', width: 72, cell: ({ shard }) => shard },
    { title: 'Role', cell: role },
    { title: 'Term', isNumber: true, width: 64, cell: ({ term }) => count(term) },
  ]
}

function Links({ member: { node, facts }, answer }: NodeProps): VNode | null {
  const others = answer.nodes.filter((other) => other.node !== node)
  if (others.length === 0 || facts === undefined) return null
  const columns: readonly Column<NodeAnswer>[] = [
    { title: 'To', cell: (other) => <NodeLink node={other.node} /> },
    { title: 'State', width: 110, cell: (other) => <NodeState {...other} /> },
    { title: 'Round trip', isNumber: true, width: 96, cell: (other) => roundTrip(facts.roundTrips[other.node]) },
  ]
  return (
    <section>
      <h2>Links</h2>
      <Table caption="Links" columns={columns} items={others} keyOf={(other) => other.node} />
    </section>
  )
}

function Process({ member }: NodeProps): VNode {
  const { facts, zone, generation } = member
  const texts = {
    Address: member.address,
    Zone: zone,
    Version: facts?.version,
    'Process id': facts?.pid,
    Starts: generation,
    Data: facts && (facts.dataDir ?? 'in memory'),
  }
  return (
    <section>
      <h2>Process</h2>
      <dl class="facts short">
        {Object.entries(texts)
          .filter(([, text]) => text)
          .map(([name, text]) => (
            <Fact key={name} name={name}>
              <span class="code">{text}</span>
            </Fact>
          ))}
        {facts?.certificates?.map(({ name, file, until }) => (
          <Fact key={`${file} ${name}`} name="Certificate">
            {name}, until <Time at={until} />
          </Fact>
        ))}
      </dl>
    </section>
  )
}
