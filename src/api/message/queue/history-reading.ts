/** Lists and searches the history of a queue, and streams its events. */

import {
  badArgument,
  checkChoice,
  checkFunction,
  checkIntegerOrInfinity,
  refuseUnknownOptions,
} from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { isDecimal } from '../../../base/value/bigint-text.ts'
import type { Position, ReadRecord } from '../../../contract/contract.ts'
import { CALL_OPTIONS, type Checked, callOf, checkedCall, checkSignal } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import { isPromise } from '../../data/waiting.ts'
import type { FinishedMessage, HistoryOptions, HistoryTopics, QueueEvent, QueueEventOptions } from '../history.ts'
import { checkHeaders } from '../outgoing.ts'
import type { MessageParts } from '../parts.ts'
import { TopicHandle } from '../topic/topic-handle.ts'
import { isAsync, mentions } from './dead-letters.ts'
import { definitionOf } from './histories.ts'
import type { StoredEntry } from './recorded-delivery.ts'

type Find = (options: { readonly signal?: AbortSignal }) => Promise<HistoryTopics>
type Read = (from: bigint, until: bigint, limit: number) => Promise<readonly ReadRecord[]>

const TEXTS = ['id', 'key', 'text', 'error'] as const
const TIMES = ['finishedAfter', 'finishedBefore'] as const
const OTHERS = ['state', 'headers', 'filter', 'limit', 'after']
const HISTORY_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, ...TEXTS, ...TIMES, ...OTHERS])
const EVENT_OPTIONS: ReadonlySet<string> = new Set(['from', 'signal'])
const PAGE = 100n
const EMPTY = { first: 0n, end: 0n, records: 0 }
const UNKNOWN = {
  value: undefined,
  result: undefined,
  startedAt: undefined,
  consumer: undefined,
  death: undefined,
  error: undefined,
}

export function readHistory(parts: MessageParts, find: Find, given: HistoryOptions): AsyncIterable<FinishedMessage> {
  const options = checkedCall('queue.history', given, HISTORY_OPTIONS)
  const { state, headers, filter, limit = Number.POSITIVE_INFINITY, after } = options
  for (const name of TEXTS) {
    if (options[name] !== undefined && typeof options[name] !== 'string')
      throw badArgument(name, 'a string', options[name])
  }
  for (const name of TIMES) if (options[name] !== undefined) checkDate(name, options[name])
  if (state !== undefined) checkChoice('state', state, ['completed', 'dead'])
  if (headers !== undefined) checkHeaders(headers)
  if (filter !== undefined) checkFunction('filter', filter)
  checkIntegerOrInfinity('limit', limit, 0)
  const before = after === undefined ? undefined : offsetOf('after', 'the `cursor` of an entry of the history', after)
  return {
    async *[Symbol.asyncIterator]() {
      const topics = await find(callOf(options))
      let left = limit
      for await (const entry of left === 0 ? [] : newestFirst(parts, topics, before, options)) {
        if (!fits(entry, options)) continue
        yield entry
        if (--left === 0) return
      }
    },
  }
}

/** Applies the limits itself, because a topic deletes its records in steps. */
async function* newestFirst(
  { driver, codec, clock }: MessageParts,
  { finished }: HistoryTopics,
  before: bigint | undefined,
  options: Checked<HistoryOptions>,
): AsyncGenerator<FinishedMessage> {
  const call = callOf(options)
  const [{ first, end, records } = EMPTY] = await driver.topicAdmin.partitions(finished, call)
  const oldest = first + BigInt(Math.max(0, records - finished.rules.keepCount))
  const since = clock.wallTime() - finished.rules.keepMs
  const read: Read = async (from, until, limit) => {
    const found = await driver.topicAdmin.read?.(finished.name, { partition: 0, from, limit }, call)
    return found?.filter(({ offset }) => offset < until) ?? []
  }
  for (let until = before === undefined || before > end ? end : before; until > oldest;) {
    const from = until - PAGE > oldest ? until - PAGE : oldest
    const page = await read(from, until, Number(until - from))
    for (const { offset, time, key, payload } of page.toReversed()) {
      if (time < since) return
      if ((options.id ?? key) !== key) continue
      yield { cursor: String(offset), ...UNKNOWN, ...(codec.decode(payload) as StoredEntry) }
    }
    until = page.length > 0 ? from : await startOfGap(read, oldest, from)
  }
}

/** Finds the offset after the last record of a range. The restoration of a backup leaves a wide gap in the offsets. */
async function startOfGap(read: Read, from: bigint, until: bigint): Promise<bigint> {
  let [low, high] = [from, until]
  while (low < high) {
    const middle = (low + high) / 2n
    const [next] = await read(middle, high, 1)
    if (next === undefined) high = middle
    else low = next.offset + 1n
  }
  return low
}

function fits(entry: FinishedMessage, options: HistoryOptions): boolean {
  const { state = entry.state, key = entry.key, text, error, headers = {}, filter } = options
  const { finishedAfter = Number.NEGATIVE_INFINITY, finishedBefore = Number.POSITIVE_INFINITY } = options
  if (state !== entry.state || key !== entry.key) return false
  if (entry.finishedAt < finishedAfter || entry.finishedAt >= finishedBefore) return false
  if (Object.entries(headers).some(([name, value]) => entry.headers[name] !== value)) return false
  if (error !== undefined && !mentions(entry.error, error)) return false
  const searched = [entry.id, entry.key, entry.value, entry.result]
  if (text !== undefined && !contains(searched, text.toLowerCase()) && !mentions(entry.error, text)) return false
  const isChosen: unknown = filter === undefined || filter(entry)
  if (isPromise(isChosen)) throw isAsync('filter')
  return Boolean(isChosen)
}

/** Whether a text or number anywhere in these values contains a text. */
function contains(values: readonly unknown[], text: string): boolean {
  // A set visits the parts that are added during the loop, and each only once.
  const parts = new Set(values)
  for (const part of parts) {
    const isText = typeof part === 'string' || typeof part === 'number' || (typeof part === 'bigint' && isDecimal(part))
    if (isText && String(part).toLowerCase().includes(text)) return true
    if (typeof part !== 'object' || part === null || ArrayBuffer.isView(part)) continue
    for (const inner of part instanceof Map || part instanceof Set ? part : Object.values(part)) parts.add(inner)
  }
  return false
}

export function readEvents(parts: MessageParts, find: Find, options: QueueEventOptions): AsyncIterable<QueueEvent> {
  refuseUnknownOptions('queue.events', options, EVENT_OPTIONS)
  const { from = 'latest', signal } = options
  checkSignal(signal)
  const rule = "'latest', 'earliest' or the `cursor` of an event"
  const position: Position =
    from === 'latest' || from === 'earliest' ? from : { offsets: new Map([[0, offsetOf('from', rule, from) + 1n]]) }
  return {
    [Symbol.asyncIterator]() {
      // The `return` of a generator waits for a pending `next`, so this signal ends that wait.
      const leaving = new AbortController()
      const events = follow(parts, find, position, AbortSignal.any([leaving.signal, signal ?? leaving.signal]))
      return {
        next: () =>
          events.next().catch((error: unknown) => {
            if (!leaving.signal.aborted) throw error
            return { done: true, value: undefined }
          }),
        return: () => {
          leaving.abort()
          return events.return(undefined)
        },
      }
    },
  }
}

async function* follow(
  parts: MessageParts,
  find: Find,
  from: Position,
  signal: AbortSignal,
): AsyncGenerator<QueueEvent, undefined> {
  const topic = new TopicHandle(definitionOf((await find({ signal })).events), parts)
  for await (const { records } of topic.subscribe({ from, signal, onSkipped })) {
    for (const { offset, time, value } of records) yield { cursor: String(offset), time, ...value } as QueueEvent
  }
}

function onSkipped({ count }: { readonly count: number }): never {
  const message = `${count} events were deleted before this stream read them: read \`queue.history\`, and follow the events from 'latest'`
  throw new TroupeError('COMPACTED', message)
}

function offsetOf(name: string, rule: string, cursor: string): bigint {
  if (typeof cursor === 'string' && /^\d{1,16}$/.test(cursor)) return BigInt(cursor)
  throw badArgument(name, rule, cursor)
}
