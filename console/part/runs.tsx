/** The newest runs that fit the filters in the address. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { RunItem, RunsAnswer } from '../../src/tool/server/schema/answer/workflows.ts'
import { address, linkTo, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { duration } from '../time.ts'
import { codesOf } from './error-text.tsx'
import { Missing } from './failure.tsx'
import { Choice, Filter, Menu, TimeFilter } from './filter.tsx'
import { Paged } from './paged.tsx'
import { SelectionActions } from './run-actions.tsx'
import { capitalized, hasEnded, RUN_STATES, RunLink, StateOfRun } from './run-state.tsx'
import { type Column, Table } from './table.tsx'
import { Tasks } from './tasks.tsx'
import { Time } from './text.tsx'

const LIMIT = 50
const STATES = [['', 'Any'] as const, ...RUN_STATES.map((state) => [state, capitalized(state)] as const)]

export function Runs({ names, isOnly }: { readonly names: readonly string[]; readonly isOnly: boolean }): VNode {
  const { name, state, from, until, after, label: typed = '' } = Object.fromEntries(address.value.query)
  const label = /^[^=]+=./s.test(typed) ? typed : undefined
  const [isOpen, setIsOpen] = useState(false)
  const get = `runs?${queryText({ workflow: name, state, label, from, until, after, limit: LIMIT, payloads: isOpen || undefined })}`
  const { answer, error, isFormer } = useLive<RunsAnswer>(get)
  const known = [...new Set([...names, name || []].flat())]
  const workflow = name || (isOnly ? names[0] : undefined)
  return (
    <section>
      <header class="head">
        <h2>Runs</h2>
        <Choice name="state" label="State" choices={STATES} />
        <div class="buttons">
          <button type="button" aria-pressed={isOpen} onClick={() => setIsOpen(!isOpen)}>
            {isOpen ? 'Hide errors' : 'Show errors'}
          </button>
        </div>
      </header>
      <div class="filters">
        <Menu name="name" label="Workflow" choices={[['', 'Any'], ...known.map((each) => [each, each] as const)]} />
        <TimeFilter name="from" label="Started from" />
        <TimeFilter name="until" label="Started before" />
        {workflow !== undefined && <Opener workflow={workflow} />}
        <Filter
          name="label"
          label="Label"
          problem={typed !== '' && label === undefined && 'To filter by a label, write it as name=value.'}
        />
      </div>
      {!!(workflow || from || until || label) && (
        <SelectionActions selection={{ workflow: label === undefined ? workflow : name, state, label, from, until }} />
      )}
      <Tasks workflow={label === undefined ? workflow : name} />
      {answer === undefined ? (
        <Missing error={error} />
      ) : (
        <Paged
          noun="run"
          none="No run fits. Finished runs are kept for 7 days, unless their workflow sets another time."
          shown={answer.items.length}
          next={answer.next}
        >
          <Table
            // The table keeps its rows in place while it has the focus, but a new list has its own order.
            key={isFormer}
            caption="Runs, newest first"
            columns={isOpen ? [...COLUMNS, ERROR_COLUMN] : COLUMNS}
            items={answer.items}
            keyOf={(run) => `${run.workflow} ${run.id}`}
          />
        </Paged>
      )}
    </section>
  )
}

/** Opens the page of a run whose id the user knows. */
function Opener({ workflow }: { readonly workflow: string }): VNode {
  const [id, setId] = useState('')
  return (
    <form
      class="buttons"
      onSubmit={(event) => {
        event.preventDefault()
        location.assign(linkTo('run', { workflow, id }))
      }}
    >
      <label class="field">
        Id
        <input data-filter value={id} spellcheck={false} onInput={(event) => setId(event.currentTarget.value)} />
      </label>
      <button type="submit" disabled={id === ''}>
        Open
      </button>
    </form>
  )
}

const COLUMNS: readonly Column<RunItem>[] = [
  { title: 'Run', cell: (run) => <RunLink run={run} /> },
  { title: 'State', width: 104, cell: ({ state }) => <StateOfRun state={state} /> },
  { title: 'Workflow', width: 140, cell: ({ workflow }) => <span class="name">{workflow}</span> },
  { title: 'Started', width: 150, cell: ({ startedAt }) => <Time at={startedAt} /> },
  {
    title: 'Took',
    isNumber: true,
    width: 100,
    cell: ({ state, startedAt, changedAt }) =>
      hasEnded(state) ? duration(Math.max(0, changedAt - startedAt)) : <span class="none">–</span>,
  },
]

const ERROR_COLUMN: Column<RunItem> = {
  title: 'Error',
  isProse: true,
  cell: ({ error }) =>
    error && (
      <span title={error.message}>
        {error.message} <small class="code">{codesOf(error)}</small>
      </span>
    ),
}
