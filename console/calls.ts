/** Turns the events of a run into the rows of its timeline: one for each call of the code, with all its attempts. */

import type { OpenCallItem, RunAnswer, RunEventItem } from '../src/tool/server/schema/answer/workflows.ts'

export interface Call {
  readonly key: string
  /** `run` stands for an event of the whole run, such as its start. */
  readonly kind: NonNullable<RunEventItem['kind']> | 'update' | 'answer' | 'race' | 'run'
  readonly name: string
  /** Which use of the name it is. */
  readonly count: number
  readonly events: RunEventItem[]
  readonly start: number
  /** Undefined while the call is open. */
  end: number | undefined
  /** When an open call ends at the latest, or is tried again. */
  readonly until?: number | undefined
  outcome:
    | 'done'
    | 'failed'
    | 'cancelled'
    | 'won'
    | 'timed out'
    | 'received'
    | 'unread'
    | 'retrying'
    | 'waiting'
    | 'running'
    | 'left open'
    | 'detached'
    | ''
}

const RUN_EVENTS: Partial<Record<RunEventItem['type'], string>> = {
  start: 'started',
  cancel: 'told to stop',
  resume: 'resumed',
  recovered: 'moved to another program',
  fork: 'forked',
  retried: 'retried',
  end: 'ended',
}
const OUTCOMES: Partial<Record<RunEventItem['type'], Call['outcome']>> = {
  done: 'done',
  failed: 'failed',
  cancelled: 'cancelled',
  race: 'won',
  retry: 'retrying',
  spawn: 'waiting',
  signal: 'received',
  update: 'received',
  answer: 'done',
}
/** An item of `waitsFor`, such as `signal 'confirmed' #2`. */
const WAIT = /^(\w+)(?: '(.*)')?(?: #(\d+))?$/s

/** Returns the calls in the order in which they began. */
export function callsOf(events: readonly RunEventItem[], startedAt: number): readonly Call[] {
  const calls = new Map<string, Call>()
  const idleSince = signalWaits(events)
  for (const event of events) {
    const { type, at, index, name = RUN_EVENTS[type] ?? '', count = 1 } = event
    const kind =
      event.kind ?? (type === 'signal' || type === 'update' || type === 'answer' || type === 'race' ? type : 'run')
    const key = event.kind === undefined ? `${index}` : `${kind} ${count} ${name}`
    const start = Math.min(at, event.began ?? idleSince.get(event) ?? at)
    const call: Call = calls.get(key) ?? { key, kind, name, count, events: [], start, end: at, outcome: '' }
    call.events.push(event)
    call.end = type === 'retry' || type === 'spawn' ? undefined : at
    call.outcome = outcomeOf(event, call, startedAt)
    calls.set(key, call)
  }
  const last = events.at(-1)
  if (last?.type === 'end')
    for (const call of calls.values())
      if (call.end === undefined) Object.assign(call, { end: last.at, outcome: 'left open' })
  return [...calls.values()].sort((one, other) => one.start - other.start)
}

function outcomeOf({ type, at, isFailed }: RunEventItem, { kind, events }: Call, startedAt: number): Call['outcome'] {
  if (isFailed === true) return 'failed'
  // Only a timeout gives these waits an event of their own.
  if (type !== 'signal' && (kind === 'signal' || kind === 'until')) return 'timed out'
  // A detached child has no `spawn`. Neither has a child whose result a fork has copied from an earlier run.
  if (type === 'done' && kind === 'child' && events.length === 1 && at >= startedAt) return 'detached'
  return OUTCOMES[type] ?? ''
}

/** Returns the open calls that have no event yet. They began with the latest event, or earlier. */
export function waitsOf({ state, waitsFor }: RunAnswer, calls: readonly Call[], start: number): readonly Call[] {
  const open = { events: [], start, end: undefined }
  if (state === 'running') return [{ ...open, key: state, kind: 'run', name: 'executes', count: 1, outcome: state }]
  return waitsFor.flatMap((title): Call[] => {
    const [, kind, name = '', count = '1'] = WAIT.exec(title) ?? []
    const key = `${kind} ${count} ${name}`
    if (calls.some((call) => call.key === key)) return []
    return [{ ...open, key, kind: kind as Call['kind'], name, count: Number(count), outcome: 'waiting' }]
  })
}

/** Adds what only the present state of a run tells: its open calls, and the signals that its code has not read. */
export function withPresent(
  recorded: readonly Call[],
  run: RunAnswer,
  open: readonly OpenCallItem[],
  now: number,
): Call[] {
  const items = new Map(open.map((item) => [`${item.kind} ${item.count} ${item.name}`, item]))
  const known = new Set(recorded.map(({ key }) => key))
  const begun = [...items].filter(([key]) => run.state === 'running' && !known.has(key))
  const added = begun.map(
    ([key, item]): Call => ({ ...item, key, events: [], start: now, end: undefined, outcome: 'waiting' }),
  )
  return [...recorded, ...(run.state === 'running' && items.size > 0 ? added : waitsOf(run, recorded, now))].map(
    (call) => {
      const item = call.end === undefined ? items.get(call.key) : undefined
      return item === undefined
        ? call
        : { ...call, until: item.until, outcome: item.isExecuting ? 'running' : call.outcome }
    },
  )
}

/** The run counts its unread signals by name. They are the latest ones that no wait has taken. */
export function withUnread(calls: readonly Call[], { unread }: RunAnswer): Call[] {
  const left = new Map(Object.entries(unread))
  const marked = calls.toReversed().map((call): Call => {
    const [{ type, name = '', count } = {} as Partial<RunEventItem>] = call.events
    const times = type === 'signal' && count === undefined ? (left.get(name) ?? 0) : 0
    if (times === 0) return call
    left.set(name, times - 1)
    return { ...call, outcome: 'unread' }
  })
  return marked.reverse()
}

/** A history keeps only some attempts of a step, but each has its number. */
export function failuresOf(events: readonly RunEventItem[]): number {
  const counts = new Map<string, number>()
  for (const { kind, count, name, attempt = 1, index } of events.filter(isFailure)) {
    const key = kind === undefined ? `${index}` : `${kind} ${count} ${name}`
    counts.set(key, Math.max(attempt, counts.get(key) ?? 0))
  }
  for (const { type, kind, count, name, attempt = 1 } of events) {
    const key = `${kind} ${count} ${name}`
    if ((type === 'done' || type === 'cancelled') && counts.has(key))
      counts.set(key, Math.max(attempt - 1, counts.get(key) ?? 0))
  }
  return [...counts.values()].reduce((sum, each) => sum + each, 0)
}

/** A history does not say when the code asked for a signal. So the wait is the idle time before the signal came. */
function signalWaits(events: readonly RunEventItem[]): ReadonlyMap<RunEventItem, number> {
  const waits = new Map<RunEventItem, number>()
  let busyFrom = Number.POSITIVE_INFINITY
  for (const event of events.toReversed()) {
    if (event.type === 'signal' && busyFrom >= event.at) waits.set(event, events[event.index - 1]?.at ?? event.at)
    busyFrom = Math.min(busyFrom, event.began ?? busyFrom)
  }
  return waits
}

/** A fork begins at a step that came before any cancellation, and whose earlier steps were not undone later. */
export function mayFork({ kind, events: [first] }: Call, events: readonly RunEventItem[]): boolean {
  if (kind !== 'step' || first === undefined) return false
  const undos = new Map<string | undefined, number[]>()
  return events.toReversed().every(({ type, kind, name, index }) => {
    if (type !== 'done') return type !== 'cancel' || index > first.index
    const later = undos.get(name) ?? []
    undos.set(name, later)
    if (kind === 'undo') later.push(index)
    return kind !== 'step' || (later.pop() ?? 0) <= first.index || index >= first.index
  })
}

export function isFailure({ type, isFailed = false }: RunEventItem): boolean {
  return isFailed || type === 'retry' || type === 'failed'
}

/** Names a call without its kind, such as `charge #2`. */
export function titleOf({ name, count }: Call): string {
  return `${name}${count > 1 ? ` #${count}` : ''}`.trim()
}
