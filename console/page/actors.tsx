/** The actors of all programs, each below the one that supervises it. */

import type { VNode } from 'preact'
import type { ActorsAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import { address } from '../address.ts'
import { useLive } from '../api/live.ts'
import { counted } from '../number.ts'
import { Missing, Silent } from '../part/failure.tsx'
import { Filter } from '../part/filter.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Count, Empty, Span, State, Time } from '../part/text.tsx'
import { inTree } from '../tree.ts'

type Program = ActorsAnswer['programs'][number]
type Actor = Program['actors'][number]
type Loss = Program['losses'][number]
type Placed = Actor & { readonly depth: number }

export function ActorsPage(): VNode {
  const { answer, error } = useLive<ActorsAnswer>('actors')
  return (
    <>
      <header class="head">
        <h1>Actors</h1>
        <Filter name="filter" label="Name or type contains" />
      </header>
      {answer === undefined && <Missing error={error} />}
      {answer !== undefined && <Silent nodes={answer.silent} />}
      {answer?.programs.length === 0 && <Empty>No program has actors.</Empty>}
      {answer?.programs.map((program) => (
        <ProgramActors key={program.program} program={program} />
      ))}
    </>
  )
}

function ProgramActors({ program }: { readonly program: Program }): VNode {
  const { name = program.program, isSilent, count, lost, losses, actors } = program
  const filter = address.value.query.get('filter') ?? ''
  const shown =
    filter === ''
      ? inTree(actors, idOf, ({ parent }) => parent)
      : actors.filter((each) => labelOf(each).includes(filter)).map(atRoot)
  return (
    <section>
      <header class="head">
        <h2 class="name">{name}</h2>
        {isSilent ? <State tone="bad">silent</State> : <State tone="good">{counted(count, 'actor')}</State>}
        {lost > 0 && <span class="bad">{counted(lost, 'message')} lost</span>}
      </header>
      {isSilent ? (
        <Empty>The program did not answer in time. Its event loop may be blocked.</Empty>
      ) : (
        <Table caption={`Actors of ${name}`} columns={COLUMNS} items={shown} keyOf={idOf} />
      )}
      {count > actors.length && (
        <p class="note">
          The list and its filter cover only the {counted(actors.length, 'actor')} with the longest mailboxes.
        </p>
      )}
      {losses.length > 0 && (
        <>
          <h3>Lost messages</h3>
          <Table caption={`Lost messages of ${name}`} columns={LOSS_COLUMNS} items={losses} keyOf={kindOf} />
        </>
      )}
    </section>
  )
}

const COLUMNS: readonly Column<Placed>[] = [
  {
    title: 'Actor',
    cell: ({ depth, ...actor }) => (
      <span class="name" style={{ paddingLeft: `${depth * 18}px` }}>
        {actor.name ?? actor.type} <small>{actor.id.slice(actor.id.lastIndexOf('/') + 1)}</small>
      </span>
    ),
  },
  { title: 'Type', width: 160, cell: ({ type }) => <span class="code">{type}</span> },
  {
    title: 'State',
    width: 110,
    cell: ({ state }) => <State tone={state === 'idle' ? 'quiet' : 'good'}>{state}</State>,
  },
  { title: 'Mailbox', isNumber: true, width: 92, cell: ({ waiting }) => <Count value={waiting} /> },
  { title: 'Oldest waits', isNumber: true, width: 110, cell: ({ oldestMs }) => <Span ms={oldestMs} /> },
  { title: 'Handled', isNumber: true, width: 110, cell: ({ handled }) => <Count value={handled} /> },
  { title: 'Restarts', isNumber: true, width: 92, cell: ({ restarts }) => <Count value={restarts} tone="warning" /> },
]

const LOSS_COLUMNS: readonly Column<Loss>[] = [
  { title: 'For type', width: 160, cell: ({ type }) => <span class="code">{type}</span> },
  { title: 'Handler', width: 160, cell: ({ handler }) => <span class="code">{handler || 'message'}</span> },
  { title: 'Reason', isProse: true, cell: ({ reason }) => reason },
  { title: 'Messages', isNumber: true, width: 110, cell: ({ count }) => <Count value={count} tone="bad" /> },
  { title: 'Last', isNumber: true, width: 160, cell: ({ lastAt }) => <Time at={lastAt} /> },
]

function kindOf({ type, handler, reason }: Loss): string {
  return `${type} ${handler} ${reason}`
}

function idOf({ id }: Actor): string {
  return id
}

function labelOf({ id, name, type }: Actor): string {
  return `${name ?? ''} ${type} ${id}`
}

function atRoot(actor: Actor): Placed {
  return { ...actor, depth: 0 }
}
