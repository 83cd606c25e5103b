/** Makes the text of an event, once for all clients that have the same `toEvent`. */

import { isPromise } from '../../api/data/waiting.ts'
import { badArgument } from '../../base/argument.ts'
import { CommonWork } from '../../base/collection/common-work.ts'
import { eventText } from '../../base/event-stream.ts'
import { bigintText } from '../../base/value/bigint-text.ts'
import { detach } from '../../platform/system/async-context.ts'
import { processWide } from '../../platform/system/process-wide.ts'
import type { EventOptions, ServerEvent } from './options.ts'

/** The text of an event without its id, which is empty if `toEvent` leaves the item out. Or else the failure. */
export type Made = string | { readonly error: unknown }
export type EventMaker = (item: object, shown: () => unknown, isShared: boolean) => Made | Promise<Made>

type ToEvent = EventOptions['toEvent']

export function eventMaker(toEvent: ToEvent, signal: AbortSignal): EventMaker {
  const all = processWide('texts of events', () => new Map<ToEvent, CommonWork<Made | Promise<Made>>>())
  const texts = CommonWork.join(all, toEvent, signal)
  const make: EventMaker = (item, shown, isShared) => {
    try {
      const event =
        toEvent === undefined ? { data: jsonOf(shown()) } : toEvent((isShared ? ownCopy(item) : item) as never)
      return isPromise(event) ? Promise.resolve(event).then(textOf).catch(failed) : textOf(event)
    } catch (error) {
      return failed(error)
    }
  }
  // A text for several clients must not depend on the `AsyncLocalStorage` of one.
  return (item, shown, isShared) =>
    texts.resultOf(item, (isCommon) =>
      isCommon ? detach(() => make(item, shown, isShared)) : make(item, shown, isShared),
    )
}

function failed(error: unknown): Made {
  return { error }
}

/** Clients with another `toEvent` get the same item, so this one may change only a copy. */
function ownCopy(item: object): unknown {
  try {
    return copied(item, new Map())
  } catch {
    // The value of this item cannot be read.
    return item
  }
}

/** An instance of another class can only come from a schema, and has no general way to be copied. */
function copied(value: unknown, copies: Map<object, unknown>): unknown {
  if (typeof value !== 'object' || value === null) return value
  const known = copies.get(value)
  if (known !== undefined) return known
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype) {
    const object: Record<string, unknown> = { ...value }
    copies.set(value, object)
    for (const key in object) if (typeof object[key] === 'object') object[key] = copied(object[key], copies)
    return object
  }
  if (prototype === Array.prototype) {
    const array = copies.getOrInsert(value, []) as unknown[]
    for (const item of value as unknown[]) array.push(copied(item, copies))
    return array
  }
  if (prototype === Date.prototype) return new Date(value as Date)
  if (prototype === Set.prototype) {
    const set = copies.getOrInsert(value, new Set()) as Set<unknown>
    for (const item of value as Set<unknown>) set.add(copied(item, copies))
    return set
  }
  if (prototype === Map.prototype) {
    const map = copies.getOrInsert(value, new Map()) as Map<unknown, unknown>
    for (const [key, item] of value as Map<unknown, unknown>) map.set(copied(key, copies), copied(item, copies))
    return map
  }
  return value
}

function textOf(made: ServerEvent | undefined): string {
  if (made === undefined) return ''
  if (typeof made !== 'object' || made === null || !('data' in made)) {
    throw badArgument('the result of `toEvent`', 'an object with `data`, or undefined', made)
  }
  const { event, data } = made
  if (event !== undefined && (typeof event !== 'string' || /[\r\n]|^reset$/.test(event))) {
    throw badArgument('event', "a string without line breaks, other than 'reset'", event)
  }
  return eventText({ event, data: typeof data === 'string' ? data : jsonOf(data) })
}

/** Also writes the values that Troupe stores and `JSON.stringify` refuses or empties. */
function jsonOf(value: unknown): string {
  return JSON.stringify(value ?? null, (_, part: unknown) => {
    if (typeof part === 'bigint') return bigintText(part)
    return part instanceof Map || part instanceof Set || part instanceof Uint8Array ? [...part] : part
  })
}
