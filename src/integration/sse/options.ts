/** The sources and options of a stream of server-sent events. */

import { READING } from '../../api/data/reading.ts'
import type { EntityState } from '../../api/entity/call/follow.ts'
import type { FollowedMap, FollowedTopic, OwnReading } from '../../api/message/follow.ts'
import type { TopicRecord } from '../../api/message/topic.ts'
import type { RunEnd } from '../../api/workflow/call/follow.ts'
import type { RunStreamEntry } from '../../api/workflow/definition/handle.ts'
import { badArgument, checkChoice, checkFunction, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedWholeDuration, type Duration } from '../../base/duration.ts'
import { LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import type { KeyRange } from '../../contract/contract.ts'

/** The handle of an entity, as `troupe.entity` returns it. */
export interface FollowedEntity {
  /** Tells the handle from others. */
  with(options: never): object
}

/** The handle of a run, as `start` and `run` of a workflow return it. */
export interface FollowedRun<Result = unknown> {
  /** The id of the run. */
  readonly id: string
  /** Waits for the end of the run. */
  result(): Promise<Result>
}

/** The handle of a topic, a map, an entity or a run. */
export type Followable = FollowedTopic | FollowedMap | FollowedEntity | FollowedRun

/** A state of the entity, an entry or the end of the run, a record of the topic, or a change of the map. */
export type ItemOf<Source> = Source extends FollowedEntity
  ? EntityState
  : Source extends FollowedRun<infer Result>
    ? RunStreamEntry | RunEnd<Result>
    : Source extends FollowedTopic<infer Value>
      ? TopicRecord<Value>
      : Source extends FollowedMap<infer Change>
        ? Change
        : never

/** An event for the client. */
export interface ServerEvent {
  /** The name for `addEventListener`. Default `'message'`. The stream reserves `'reset'`. */
  readonly event?: string
  /** The content. A string is sent as it is, and any other value as JSON. */
  readonly data: unknown
}

/** Options of `serveEvents` and `eventsResponse`. */
export interface EventOptions<Source extends Followable = Followable> {
  /** For a topic: where a client without a position begins. Default `'latest'`. */
  readonly from?: Source extends FollowedTopic ? 'earliest' | 'latest' : never
  /** For a map: sends only changes of keys with this prefix. */
  readonly prefix?: Source extends FollowedMap ? string : never
  /** For a map: sends only changes of keys from `from` (included) to `until` (excluded). */
  readonly range?: Source extends FollowedMap ? Partial<KeyRange> : never
  /**
   * Makes the event for an item, or returns undefined to leave it out. Default: the JSON of a record's value, of an
   * entity's state, of a change's `type`, `key`, `value` and `revision`, or of a run's item without the text of its error.
   */
  readonly toEvent?: (item: ItemOf<Source>) => ServerEvent | undefined | Promise<ServerEvent | undefined>
  /** The time between two comments that keep proxies from closing the connection. Default `'15s'`. */
  readonly heartbeatInterval?: Duration
  /** The time that a client waits before it connects again. Default `'1s'`. */
  readonly retry?: Duration
  /** Ends the stream when it aborts. */
  readonly signal?: AbortSignal
  /** Called when a failure ends the stream, or an event cannot be made and is left out. Default: a warning. */
  readonly onError?: (error: unknown) => void
}

const COMMON = ['toEvent', 'heartbeatInterval', 'retry', 'signal', 'onError']
const OWN_OPTIONS: ReadonlySet<string> = new Set(COMMON)
const TOPIC_OPTIONS: ReadonlySet<string> = new Set([...COMMON, 'from'])
const MAP_OPTIONS: ReadonlySet<string> = new Set([...COMMON, 'prefix', 'range'])

export function isTopic(source: Followable): source is FollowedTopic {
  return 'subscribe' in source
}

/** Returns undefined unless the source is an entity or a run. */
export function ownReadingOf(source: object): OwnReading | undefined {
  const reading = Reflect.get(source, READING)?.(source)
  return reading?.follow && reading
}

export function checkStream(source: Followable, options: EventOptions): void {
  if (
    typeof source !== 'object' ||
    source === null ||
    !(ownReadingOf(source) || isTopic(source) || 'watch' in source)
  ) {
    throw badArgument('source', 'the handle of a topic, an entity, a run, or a map that has `watch`', source, {
      remedy: 'pass `troupe.topic(definition)`, `troupe.entity(definition, id)` or another handle',
    })
  }
  if (ownReadingOf(source) !== undefined) refuseUnknownOptions('the stream of an entity or a run', options, OWN_OPTIONS)
  else if (isTopic(source)) refuseUnknownOptions('the stream of a topic', options, TOPIC_OPTIONS)
  else refuseUnknownOptions('the stream of a map', options, MAP_OPTIONS)
  const { from, signal } = options
  if (from !== undefined) checkChoice('from', from, ['earliest', 'latest'])
  timesOf(options)
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw badArgument('signal', 'an AbortSignal', signal)
  for (const name of ['toEvent', 'onError'] as const) {
    if (options[name] !== undefined) checkFunction(name, options[name])
  }
}

/** Checks the durations of a stream, and returns them in milliseconds. */
export function timesOf(
  options: Pick<EventOptions<never>, 'heartbeatInterval' | 'retry'>,
): Readonly<Record<'heartbeatMs' | 'retryMs', Millis>> {
  const { heartbeatInterval = '15s', retry = '1s' } = options
  return {
    heartbeatMs: checkedWholeDuration('heartbeatInterval', heartbeatInterval, 1, LONGEST_TIMER_MS),
    retryMs: checkedWholeDuration('retry', retry, 0, LONGEST_TIMER_MS),
  }
}
