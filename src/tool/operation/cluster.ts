/** The operations that observe a whole cluster: its locks, actors, logs, traces and ranges. */

import type { ProgramActors } from '../../api/actor/inspect/census.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { badArgument } from '../../base/argument.ts'
import { comparePoints, type KeyPoint } from '../../base/key/key-interval.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, GroupStatus } from '../../contract/contract.ts'
import { LOG_LEVELS, type LogLevel } from '../../telemetry/log/event.ts'
import type { TraceFilter, TraceParts, TraceSummary } from '../../telemetry/trace/summary.ts'
import { notFound } from './dataset.ts'
import { choice, flag, optionalChoice, optionalText, text, textOrEmpty, withDefault } from './field.ts'
import { type ClusterList, clusterList, type Operation } from './operation.ts'
import { duration } from './time-field.ts'

type Cluster = Pick<Troupe, 'cluster' | 'actors'>
type Leveled = { readonly level: LogLevel; readonly module: string }
type Paging = { readonly after?: string; readonly limit?: number }
type TraceSearch = { readonly failed: boolean; readonly minDuration: Millis }

type Traces = { readonly items: readonly TraceSummary[]; readonly silent: readonly string[] }
type TraceLister = { list(filter: TraceFilter, options: CallOptions): Promise<Traces> }
type Trace = TraceParts & Pick<Traces, 'silent'>
type TraceFinder = { find(id: string, options: CallOptions): Promise<Trace> }

export const LIST_LOCKS: ClusterList<'locks'> = clusterList('locks', 'list locks and their holders')

export const LIST_ACTORS: Operation<Cluster, object, Promise<readonly ProgramActors[]>> = {
  summary: 'show the actors of all programs',
  fields: {},
  // Leave out programs without actors: most of them are tools, such as this one.
  call: async ({ actors }, options) =>
    (await actors.list(options)).filter(({ count, lost, isSilent }) => count + lost > 0 || isSilent),
}

export const READ_LOG: Operation<Cluster, Partial<Leveled>, ReturnType<Troupe['cluster']['events']>, Paging> = {
  summary: 'show the newest events of all nodes',
  fields: {
    level: { ...choice(`The least important level: ${LOG_LEVELS.join(', ')}.`, ...LOG_LEVELS), placeholder: 'LEVEL' },
    module: optionalText("Only events of this module, such as 'disk', 'actor' or 'actor:cart'.", 'MODULE'),
  },
  call: ({ cluster }, options) => cluster.events(options),
}

export const SET_LOG_LEVEL: Operation<Cluster, Leveled, Promise<readonly string[]>> = {
  summary: 'set the log level of a module on all nodes',
  fields: {
    module: textOrEmpty('The module. Default: `all`, which means all that have no level of their own.'),
    level: withDefault(optionalChoice('The least important level that is logged.', LOG_LEVELS), 'info'),
  },
  call: ({ cluster }, { module, level, ...options }) =>
    cluster.setLogLevel(module === 'all' ? '' : module, level, options),
}

export const LIST_TRACES: Operation<
  TraceLister,
  TraceSearch,
  Promise<Traces>,
  { readonly text: string; readonly limit: number }
> = {
  summary: 'list the newest traces',
  fields: {
    failed: flag('Only traces with a failure.'),
    minDuration: withDefault(duration('Only traces that took at least this long.', 0, 86_400_000), 0),
  },
  call: (traces, { text: words, failed, minDuration, limit, ...options }) =>
    traces.list({ text: words, failed, minDurationMs: minDuration, limit }, options),
}

export const SHOW_TRACE: Operation<TraceFinder, { readonly id: string }, Promise<Trace>> = {
  summary: 'show the steps of a trace, and how long each took',
  fields: { id: text('The id of the trace: 32 hexadecimal digits.') },
  call: async (traces, { id, ...options }) => {
    if (!/^[0-9a-f]{32}$/i.test(id)) throw badArgument('id', '32 hexadecimal digits', id)
    const trace = await traces.find(id.toLowerCase(), options)
    if (trace.spans.length === 0) throw unknownTrace(id)
    return trace
  },
}

export function unknownTrace(id: string): Error {
  return notFound(
    `no node has the trace ${id}: it is too old, was not sampled, or no node that answers has the option \`http\`. To see a new one, run the work again inside \`troupe.trace\``,
  )
}

/** Lists the ranges of keys in their order, each with its shard. A shard that still copies its keys serves none. */
export function servedRanges(groups: readonly GroupStatus[]): readonly (GroupStatus & { readonly from: KeyPoint })[] {
  const ranges = groups.flatMap(({ from, further = [], copies, ...group }) =>
    from === undefined || copies !== undefined ? [] : [from, ...further].map((point) => ({ ...group, from: point })),
  )
  return ranges.sort((one, other) => comparePoints(one.from, other.from))
}
