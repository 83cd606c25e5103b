/** Shows the calls of a run on a common axis of time, and the details of a chosen one. */

import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import type { OpenCallItem, RunAnswer, RunEventItem } from '../../src/tool/server/schema/answer/workflows.ts'
import { address, changeQuery, linkTo } from '../address.ts'
import { freshAt } from '../api/live.ts'
import { type Call, callsOf, isFailure, mayFork, titleOf, withPresent, withUnread } from '../calls.ts'
import { duration } from '../time.ts'
import { CallDetails, Outcome } from './call-details.tsx'
import { Choice, Filter } from './filter.tsx'
import { type Column, isPhone, Table } from './table.tsx'
import { Empty } from './text.tsx'
import { Ticks } from './waterfall.tsx'

const SHOWN = [
  ['', 'All'],
  ['failures', 'Failures'],
  ['children', 'Children'],
] as const
const ORDERS = [
  ['', 'Oldest'],
  ['desc', 'Newest'],
] as const
const KEYS = {
  step: 'step',
  undo: 'undo',
  child: 'child',
  signal: 'signal or update',
  queue: 'sleep or pause',
  failure: 'failure',
}
/** A bar shows only so many of its latest attempts. */
const MOST_PIECES = 50

interface Axis {
  readonly start: number
  readonly end: number
  /** The end of the open calls. */
  readonly now: number
}

interface TimelineProps {
  readonly run: RunAnswer
  readonly events: readonly RunEventItem[]
  readonly open: readonly OpenCallItem[]
  /** Whether later events are still on their way. */
  readonly isPartial: boolean
}

export function Timeline({ run, events, open, isPartial }: TimelineProps): VNode {
  const { filter = '', show, order, call, zoom } = Object.fromEntries(address.value.query)
  const latest = events.at(-1)?.at ?? run.startedAt
  const recorded = useMemo(() => callsOf(events, run.startedAt), [events, run.startedAt])
  const hasWaits = !isPartial && events.at(-1)?.type !== 'end'
  const calls = useMemo(
    () => withUnread(hasWaits ? withPresent(recorded, run, open, latest) : recorded, run),
    [recorded, run, open, hasWaits],
  )
  const shown = useMemo(() => {
    const fitting = calls.filter((each) => `${each.kind} ${titleOf(each)}`.includes(filter) && fits(each, show))
    return order === 'desc' ? fitting.reverse() : fitting
  }, [calls, filter, show, order])
  const [chosen, zoomed] = [call, zoom].map((wanted) => calls.find(({ key }) => key === wanted))
  const axis = axisOf(zoomed === undefined ? shown : [zoomed], hasWaits ? Math.max(latest, freshAt.value) : latest)
  return (
    <section>
      <header class="head">
        <h2>Timeline</h2>
        <Filter name="filter" label="Name contains" />
        <Choice name="show" label="Show" choices={SHOWN} />
        <Choice name="order" label="First" choices={ORDERS} />
        {zoomed !== undefined && (
          <button type="button" onClick={() => changeQuery({ zoom: undefined })}>
            Show the whole run
          </button>
        )}
      </header>
      <div class="note keys">
        {Object.entries(KEYS).map(([stage, text]) => (
          <span key={stage}>
            <i class={`stage ${stage}`} aria-hidden="true" /> {text}
          </span>
        ))}
      </div>
      <div class={chosen === undefined ? '' : 'split run'}>
        <div class="waterfall timeline">
          {shown.length === 0 ? (
            <Empty>Nothing in this run fits.</Empty>
          ) : (
            <Table caption="Timeline" columns={columnsOf(axis)} items={shown} keyOf={({ key }) => key} />
          )}
        </div>
        {chosen !== undefined && (
          <CallDetails key={chosen.key} run={run} call={chosen} mayFork={mayFork(chosen, events)} />
        )}
      </div>
    </section>
  )
}

function fits({ kind, events }: Call, show: string | undefined): boolean {
  return show === 'failures' ? events.some(isFailure) : show !== 'children' || kind === 'child'
}

function axisOf(calls: readonly Call[], now: number): Axis {
  const start = calls.reduce((least, call) => Math.min(least, call.start), now)
  return { start, end: calls.reduce((most, { end = now }) => Math.max(most, end), start + 1), now }
}

function columnsOf(axis: Axis): readonly Column<Call>[] {
  const head = <Ticks ms={axis.end - axis.start} />
  const durationOf = ({ kind, events, start, end = axis.now }: Call): string | false =>
    kind !== 'run' && events.length > 0 && duration(Math.max(0, end - start))
  // On a phone, the bar lies below the texts, so that both have the whole width.
  const stacked = (call: Call): VNode => (
    <div class="stacked">
      <Name call={call} />
      <Outcome call={call} />
      <span>{durationOf(call)}</span>
      <Bar call={call} axis={axis} />
    </div>
  )
  if (isPhone.value) return [{ title: 'Call', head, cell: stacked }]
  return [
    { title: 'Call', width: 220, cell: (call) => <Name call={call} /> },
    { title: 'State', width: 140, cell: (call) => <Outcome call={call} /> },
    { title: 'Duration', isNumber: true, width: 92, cell: durationOf },
    { title: 'Time', head, cell: (call) => <Bar call={call} axis={axis} /> },
  ]
}

function Name({ call }: { readonly call: Call }): VNode {
  const query = Object.fromEntries(address.value.query)
  const isChosen = query.call === call.key
  return (
    <a
      class="span-name"
      aria-current={isChosen ? 'true' : undefined}
      href={linkTo('run', { ...query, call: isChosen ? undefined : call.key })}
    >
      <small>{call.kind}</small> {titleOf(call)}
    </a>
  )
}

function Bar({ call, axis }: { readonly call: Call; readonly axis: Axis }): VNode {
  const { kind, events, start, end = axis.now } = call
  const piece = (stage: string, from: number, to: number): VNode | false => {
    const [left = 0, right = 0] = [from, to].map((at) => (100 * (at - axis.start)) / (axis.end - axis.start))
    const [begin, stop] = [Math.max(0, left), Math.min(100, right)]
    const style = { left: `min(${begin}%, 100% - 3px)`, width: `max(3px, ${stop - begin}%)` }
    return left <= 100 && right >= 0 && <i class={`stage ${stage}`} style={style} />
  }
  const hasAttempts = kind === 'step' || kind === 'undo'
  const isWait = hasAttempts || kind === 'sleep' || kind === 'until' || events.length === 0
  return (
    <span class="lane" aria-hidden="true">
      {piece(isWait ? 'queue' : events.some(isFailure) ? `${kind} failed-bar` : kind, start, end)}
      {hasAttempts &&
        events
          .slice(-MOST_PIECES)
          .map((each) => piece(isFailure(each) ? 'failure' : kind, each.began ?? each.at, each.at))}
    </span>
  )
}
