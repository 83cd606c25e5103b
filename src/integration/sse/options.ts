/** The sources and options of a stream of server-sent events. */

import type { FollowedMap, FollowedTopic } from '../../api/message/follow.ts'
import type { TopicRecord } from '../../api/message/topic.ts'
import { badArgument, checkChoice, checkFunction, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedWholeDuration, type Duration } from '../../base/duration.ts'
import { LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import type { KeyRange } from '../../contract/contract.ts'

/** The handle of a topic or a map, as `troupe.topic` and `troupe.map` return it. */
export type Followable = FollowedTopic | FollowedMap

/** A record of the topic, or a change of the map. */
export type ItemOf<Source> =
  Source extends FollowedTopic<infer Value>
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
  readonly prefix?: Source extends FollowedTopic ? never : string
  /** For a map: sends only changes of keys from `from` (included) to `until` (excluded). */
  readonly range?: Source extends FollowedTopic ? never : Partial<KeyRange>
  /**
   * Makes the event for a record or change, or returns undefined to leave it out. Default: the JSON of a record's value,
   * or of a change's `type`, `key`, `value` and `revision`.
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
const TOPIC_OPTIONS: ReadonlySet<string> = new Set([...COMMON, 'from'])
const MAP_OPTIONS: ReadonlySet<string> = new Set([...COMMON, 'prefix', 'range'])

export function isTopic(source: Followable): source is FollowedTopic {
  return 'subscribe' in source
}

export function checkStream(source: Followable, options: EventOptions): void {
  if (typeof source !== 'object' || source === null || !(isTopic(source) || 'watch' in source)) {
    throw badArgument('source', 'the handle of a topic or of a map that has `watch`', source, {
      remedy: 'pass `troupe.topic(definition)` or `troupe.map(definition)`',
    })
  }
  if (isTopic(source)) refuseUnknownOptions('the stream of a topic', options, TOPIC_OPTIONS)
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
