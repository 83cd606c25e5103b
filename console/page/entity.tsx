/** One entity: its stored state and its timers. */

import type { VNode } from 'preact'
import type { EntityAnswer, TimerItem } from '../../src/tool/server/schema/answer/entity-state.ts'
import { address, linkTo, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { bytes, count } from '../number.ts'
import { Missing } from '../part/failure.tsx'
import { Figures } from '../part/figures.tsx'
import { MessageLink, RetryButton } from '../part/message-state.tsx'
import { offsetOf, Paged, pageOf } from '../part/paged.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Count, State, Time } from '../part/text.tsx'
import { Value, ValueLine } from '../part/value.tsx'

export function EntityPage(): VNode {
  const { entity = '', id = '' } = Object.fromEntries(address.value.query)
  const { answer, error } = useLive<EntityAnswer>(
    `entity?${queryText({ entity, id, offset: offsetOf(), payloads: true })}`,
  )
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('entities')}>Entities</a> <span class="quiet">/</span>{' '}
          <a href={linkTo('entities', { entity })}>{entity}</a>
        </p>
        <h1 class="name">{id}</h1>
      </header>
      {answer === undefined ? <Missing error={error} /> : <Entity answer={answer} />}
    </>
  )
}

function Entity({ answer }: { readonly answer: EntityAnswer }): VNode {
  const { state, events, timers, timerCount, timerQueue, version, stateBytes } = answer
  return (
    <>
      <Figures
        figures={[
          [
            'Timers',
            count(timerCount),
            timers.some(({ hasFailed, failure }) => hasFailed || failure) ? 'bad' : undefined,
          ],
          ['Size of the state', bytes(stateBytes)],
          ['Version', `${version}`],
        ]}
      />
      <section>
        <h2>Timers</h2>
        <Paged noun="timer" none="The entity has no timer." {...pageOf(timers, timerCount)}>
          <Table caption="Timers" columns={columnsOf(timerQueue)} items={timers} keyOf={({ name }) => name} />
        </Paged>
      </section>
      <div class="pair">
        <section>
          <h2>{events === undefined ? 'State' : 'Latest snapshot of the state'}</h2>
          <Value value={state} />
        </section>
        {events !== undefined && (
          <section>
            <h2>Events since the snapshot</h2>
            <Value value={events} />
            <p class="note">Programs apply these events to the snapshot, and so get the present state.</p>
          </section>
        )}
      </div>
    </>
  )
}

function columnsOf(queue: string): readonly Column<TimerItem>[] {
  return [
    {
      title: 'Timer',
      cell: ({ name, failure }) => (
        <>
          <span class="name">{name}</span> {failure && <State tone="bad">failed</State>}
        </>
      ),
    },
    {
      title: 'Next',
      width: 170,
      cell: ({ at, hasFailed }) =>
        hasFailed ? (
          <State tone="bad">failed</State>
        ) : at === undefined ? (
          <span class="none">unknown</span>
        ) : (
          <Time at={at} />
        ),
    },
    {
      title: 'Rule',
      isMinor: true,
      cell: ({ cron }) =>
        cron === undefined ? (
          'once'
        ) : (
          <>
            <span class="code">{cron.cron}</span> <small>{cron.timeZone}</small>
          </>
        ),
    },
    { title: 'Handler', isMinor: true, cell: ({ handler }) => <span class="code">{handler}</span> },
    {
      title: 'Arguments',
      isMinor: true,
      cell: ({ input }) => <ValueLine value={JSON.stringify(input) === '[]' ? undefined : input} />,
    },
    {
      title: 'Failures',
      isNumber: true,
      width: 84,
      cell: ({ attempts = 0, failure }) => <Count value={attempts + (failure?.attempts ?? 0)} tone="bad" />,
    },
    {
      title: 'Message',
      isMinor: true,
      width: 154,
      cell: ({ failure, message = failure?.message }) =>
        message && <MessageLink queue={queue} id={failure?.message ?? message} />,
    },
    {
      title: 'Action',
      head: <span class="unseen">Action</span>,
      width: 64,
      cell: ({ hasFailed, message, failure }) => {
        const letter = hasFailed ? message : failure?.message
        return <RetryButton queue={queue} id={letter ?? ''} isHidden={letter === undefined} />
      },
    },
  ]
}
