/** Lists, watches and counts runs by their index. */

import {
  badArgument,
  checkChoice,
  checkFunction,
  checkIntegerOrInfinity,
  checkTime,
  refuseUnknownOptions,
} from '../../../base/argument.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import { mapStream } from '../../../call/map-stream.ts'
import type { CallOptions, KeyRange, ScanOptions } from '../../../contract/contract.ts'
import { requireFacet } from '../../../contract/middleware/complete.ts'
import { CALL_OPTIONS, callOf, checkedCall, checkSignal } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import { endOfPrefix } from '../../data/key.ts'
import { orderlyEnd } from '../../data/stream.ts'
import { checkOwnership } from '../../entity/call/router.ts'
import { checkWorkflowName } from '../definition/define.ts'
import type { RunFilter, RunListOptions, RunState, RunSummary, RunWatchOptions } from '../definition/handle.ts'
import { checkLabel, checkRunId } from '../definition/limits.ts'
import { type Head, RUN_STATES } from '../history/head.ts'
import { INDEX, indexPrefix, LABEL_INDEX, summaryOf } from '../history/index-entry.ts'
import { checkedLabels, type Label, labelPrefix } from '../history/labels.ts'
import { RunStore } from '../history/store.ts'
import type { WorkflowParts } from '../run/host.ts'

const LIST_OPTIONS: ReadonlySet<string> = new Set([
  ...CALL_OPTIONS,
  'workflow',
  'state',
  'from',
  'until',
  'after',
  'limit',
  'labels',
])
const WATCH_OPTIONS: ReadonlySet<string> = new Set(['workflow', 'state', 'signal', 'onStanding'])

type Parts = Pick<WorkflowParts, 'driver' | 'ending'>
type Position = NonNullable<RunListOptions['after']>

/** The entries of all runs, or of those with one label. */
interface Index {
  readonly map: string
  readonly prefix: string
}

const ALL_RUNS: Index = { map: INDEX, prefix: '' }

/** A filter that has been checked, and the index that serves it. */
export interface Search extends Pick<RunListOptions, 'workflow' | 'from' | 'until'> {
  readonly states: readonly RunState[]
  readonly labels: readonly Omit<Label, 'salt'>[]
  readonly index: Index
}

export function checkedSearch(options: RunListOptions): Search {
  const states = statesOf(options)
  for (const name of ['from', 'until'] as const) if (options[name] !== undefined) checkDate(name, options[name])
  const labels = labelsOf(options)
  const index = labels[0] === undefined ? ALL_RUNS : { map: LABEL_INDEX, prefix: labelPrefix(labels[0]) }
  return { ...options, states, labels, index }
}

/** Throws `UNSUPPORTED` unless the engine can run workflows. */
export function checkEngine({ driver }: Parts): void {
  checkOwnership(driver)
  requireFacet(driver, 'expiry')
}

export async function* listRuns(parts: WorkflowParts, given: RunListOptions): AsyncGenerator<RunSummary> {
  const options = checkedCall('workflows.list', given, LIST_OPTIONS)
  const { workflow, states, index, labels } = checkedSearch(options)
  const { after, limit = Number.POSITIVE_INFINITY } = options
  checkIntegerOrInfinity('limit', limit, 0)
  if (after !== undefined) checkPosition(after)
  checkEngine(parts)
  const call = callOf(options)
  const others = labels.slice(1)
  const scanned = { ...call, reverse: true, limit: others.length === 0 ? limit : Number.POSITIVE_INFINITY }
  const names = workflow === undefined ? await workflowNames(parts, call, index) : [workflow]
  const ranges = names.flatMap((name) => states.map((state) => rangeOf(name, state, options)))
  const scans = ranges
    .filter(({ from, until }) => compareKeys(from, until) < 0)
    .map((range) => scanRuns(parts, index, range, scanned))
  const next = async (scan: (typeof scans)[number]): Promise<{ scan: typeof scan; run: RunSummary }[]> => {
    const { done, value } = await scan.next()
    return done === true ? [] : [{ scan, run: value }]
  }
  try {
    const heads = (await Promise.all(scans.map(next))).flat()
    for (let left = limit; left > 0;) {
      const newest = heads.sort((one, other) => compareRuns(one.run, other.run)).pop()
      if (newest === undefined) return
      if (others.length === 0 || hasLabels(await headOf(parts, newest.run, call), others)) {
        left--
        yield newest.run
      }
      heads.push(...(await next(newest.scan)))
    }
  } finally {
    await Promise.allSettled(scans.map((scan) => scan.return(undefined)))
  }
}

export async function* scanRuns(
  { driver }: Parts,
  { map, prefix }: Index,
  range: KeyRange,
  options: ScanOptions,
): AsyncGenerator<RunSummary> {
  const until = range.until === '' ? endOfPrefix(prefix) : prefix + range.until
  for await (const { key, value } of driver.maps.scan(map, { from: prefix + range.from, until }, options))
    yield summaryOf({ key: key.slice(prefix.length), value })
}

function labelsOf({ labels = {} }: RunListOptions): Omit<Label, 'salt'>[] {
  return checkedLabels(labels).map(([name, value]) => {
    checkLabel(`label '${name}'`, value as string)
    return { name, value: value as string }
  })
}

async function headOf(parts: WorkflowParts, run: RunSummary, options: CallOptions): Promise<Head | undefined> {
  return (await new RunStore(run.workflow, parts).readHead(run.id, options)).head
}

export function hasLabels(head: Head | undefined, labels: Search['labels']): boolean {
  return labels.every(({ name, value }) => head?.labels.some((own) => own.name === name && own.value === value))
}

export function watchRuns(parts: Parts, options: RunWatchOptions): AsyncIterable<RunSummary> {
  refuseUnknownOptions('workflows.watch', options, WATCH_OPTIONS)
  const states = statesOf(options)
  const { workflow, state: _state, ...watching } = options
  checkSignal(watching.signal)
  if (watching.onStanding !== undefined) checkFunction('onStanding', watching.onStanding)
  checkEngine(parts)
  const range = workflow === undefined ? { from: '', until: '' } : { from: `${workflow} `, until: `${workflow}!` }
  const changes = parts.driver.watches.watch(INDEX, range, watching)
  return mapStream(
    () => changes,
    (change) => {
      const run = change.type === 'set' ? summaryOf(change) : undefined
      return run !== undefined && states.includes(run.state) ? run : undefined
    },
    orderlyEnd(parts.ending),
  )
}

export async function countRuns(
  parts: Parts,
  workflow: string,
  options: CallOptions & { readonly limit: number },
): Promise<Record<RunState, number>> {
  const count = async (state: RunState): Promise<[RunState, number]> => {
    if (options.limit === 0) return [state, 0]
    let found = 0
    const scan = { ...options, reverse: false }
    for await (const _ of parts.driver.maps.scan(INDEX, rangeOf(workflow, state, {}), scan)) found++
    return [state, found]
  }
  return Object.fromEntries(await Promise.all(RUN_STATES.map(count))) as Record<RunState, number>
}

/** Reads the first key of each workflow, and skips its others. */
export async function workflowNames(parts: Parts, options: CallOptions, index: Index = ALL_RUNS): Promise<string[]> {
  const names: string[] = []
  for (let known = -1; known < names.length;) {
    known = names.length
    const from = known === 0 ? '' : `${names.at(-1)}!`
    for await (const run of scanRuns(parts, index, { from, until: '' }, { ...options, reverse: false, limit: 1 }))
      names.push(run.workflow)
  }
  return names
}

function statesOf({ workflow, state = RUN_STATES }: RunFilter): readonly RunState[] {
  if (workflow !== undefined) checkWorkflowName(workflow)
  const states = [state].flat()
  for (const each of states) checkChoice('state', each, RUN_STATES)
  return [...new Set(states)]
}

function checkPosition(after: Position): void {
  if (typeof after !== 'object' || after === null) throw badArgument('after', 'a run of an earlier list', after)
  checkWorkflowName(after.workflow)
  checkRunId(after.id)
  checkTime('after.startedAt', after.startedAt)
}

function rangeOf(workflow: string, state: RunState, { from, until, after }: RunListOptions): KeyRange {
  const ends = [until === undefined ? endOfPrefix(indexPrefix(workflow, state)) : indexPrefix(workflow, state, until)]
  if (after !== undefined) {
    const isSameIdLater = compareKeys(workflow, after.workflow) < 0
    ends.push(`${indexPrefix(workflow, state, after.startedAt)} ${after.id}${isSameIdLater ? '\x01' : ''}`)
  }
  return { from: indexPrefix(workflow, state, from), until: ends.sort(compareKeys)[0] ?? '' }
}

function compareRuns(one: Position, other: Position): number {
  return one.startedAt - other.startedAt || compareKeys(one.id, other.id) || compareKeys(one.workflow, other.workflow)
}
