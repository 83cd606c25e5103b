/** All workflows with the number of their runs in each state, and the newest runs that fit the filters. */

import type { VNode } from 'preact'
import type { Page } from '../../src/tool/server/schema/answer/basic.ts'
import type { ClusterAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import type { WorkflowItem } from '../../src/tool/server/schema/answer/workflows.ts'
import { useLive } from '../api/live.ts'
import { count, counted } from '../number.ts'
import { Missing } from '../part/failure.tsx'
import { offsetOf, Paged, pageOf } from '../part/paged.tsx'
import { capitalized, hasEnded, RUN_STATES, RUN_TONES, type RunState } from '../part/run-state.tsx'
import { Runs } from '../part/runs.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Count, Empty, NameLink, State } from '../part/text.tsx'

export function WorkflowsPage(): VNode {
  const { answer, error } = useLive<Page<WorkflowItem>>(`workflows?limit=100&offset=${offsetOf('skip')}`)
  const workflows = answer?.items
  return (
    <>
      <header class="head">
        <h1>Workflows</h1>
      </header>
      {answer === undefined ? (
        <Missing error={error} />
      ) : answer.total === 0 ? (
        <FirstSteps />
      ) : (
        <Paged noun="workflow" none="" {...pageOf(answer.items, answer.total, 'skip')}>
          <Table caption="Workflows" columns={COLUMNS} items={answer.items} keyOf={({ workflow }) => workflow} />
        </Paged>
      )}
      {/* Show the runs before the counts are there, because counting takes longer. */}
      {answer?.total !== 0 && (
        <Runs names={workflows?.map(({ workflow }) => workflow) ?? []} isOnly={answer?.total === 1} />
      )}
    </>
  )
}

function FirstSteps(): VNode {
  const node = useLive<ClusterAnswer>('cluster').answer?.nodes[0]?.address ?? '127.0.0.1:7400'
  const program = `import { defineWorkflow, open } from 'troupe'

const greet = defineWorkflow('greet', async (run, name) => {
  await run.sleep(1000)
  return run.step('write', () => 'Hello, ' + name)
})
const troupe = await open({ connect: ['${node}'], workflows: [greet] })
await troupe.workflow(greet).start('Ann')`
  return (
    <>
      <Empty>There is no run yet. Define a workflow, give it to a program, and start a run:</Empty>
      <pre class="value">{program}</pre>
    </>
  )
}

const COLUMNS: readonly Column<WorkflowItem>[] = [
  {
    title: 'Workflow',
    cell: ({ workflow }) => (
      <NameLink page="workflows" query={{ name: workflow }}>
        {workflow}
      </NameLink>
    ),
  },
  { title: 'Executed by', width: 116, cell: (item) => <Programs item={item} /> },
  ...RUN_STATES.map((state) => ({
    title: capitalized(state),
    isNumber: true,
    width: 78,
    cell: (item: WorkflowItem) => <Counted item={item} state={state} />,
  })),
]

function Programs({ item: { programs, runs } }: { readonly item: WorkflowItem }): VNode {
  if (programs > 0) return <State tone="good">{counted(programs, 'program')}</State>
  const isNeeded = RUN_STATES.some((state) => runs[state] > 0 && !hasEnded(state))
  return <State tone={isNeeded ? 'bad' : 'quiet'}>no program</State>
}

function Counted({ item, state }: { readonly item: WorkflowItem; readonly state: RunState }): VNode {
  const value = item.runs[state]
  if (value === 0) return <Count value={0} />
  const tone = RUN_TONES[state]
  return (
    <NameLink page="workflows" query={{ name: item.workflow, state }}>
      <span class={tone === 'quiet' ? '' : tone}>
        {count(value)}
        {value >= item.countLimit && '+'}
      </span>
      <span class="unseen"> {state}</span>
    </NameLink>
  )
}
