/** The options of the adapter for Socket.IO. */

import { defineTopic, type TopicOptions, type TroupeTopic } from '../../api/message/topic.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { badArgument, checkFunction, defined, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedWholeDuration, type Duration } from '../../base/duration.ts'
import { LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import { warnerOf } from '../warn.ts'
import type { Parcel } from './format.ts'

/** Options of `createAdapter`. Give all processes the same ones. */
export interface AdapterOptions {
  /** The name of the topic, and of the map of sessions. Servers with one name share their rooms. Default `'socket.io'`. */
  readonly name?: string
  /** How far a process may fall behind, and how much a new one can recover. Default 15 minutes. */
  readonly retention?: Duration
  /** The most records that the topic keeps. Default: no limit. */
  readonly maxRecords?: number
  /** The most bytes that the topic keeps. Default 64 MiB. */
  readonly maxBytes?: number
  /** The time between two heartbeats of a process. Default `'1s'`. */
  readonly heartbeatInterval?: Duration
  /** The time of silence after which requests no longer wait for a process. Default: four intervals. */
  readonly heartbeatTimeout?: Duration
  /** Called for errors that no call can report, such as an event that cannot be passed on. Default: a warning. */
  readonly onError?: (error: unknown) => void
}

export interface Settings {
  readonly troupe: Troupe
  readonly topic: TroupeTopic<Parcel>
  readonly heartbeatInterval: Millis
  readonly heartbeatTimeout: Millis
  /** Never throws. */
  readonly report: (error: unknown) => void
}

const OPTIONS: ReadonlySet<string> = new Set([
  'name',
  'retention',
  'maxRecords',
  'maxBytes',
  'heartbeatInterval',
  'heartbeatTimeout',
  'onError',
])

export function settingsOf(troupe: Troupe, options: AdapterOptions): Settings {
  if (typeof troupe?.topic !== 'function') throw badArgument('troupe', 'the result of `await open()`', troupe)
  refuseUnknownOptions('createAdapter', options, OPTIONS)
  const warn = warnerOf('troupe/socket.io')
  const { name = 'socket.io', onError = warn, retention, maxRecords, maxBytes } = options
  const heartbeatInterval = checkedWholeDuration(
    'heartbeatInterval',
    options.heartbeatInterval ?? '1s',
    1,
    LONGEST_TIMER_MS,
  )
  const { heartbeatTimeout: silence = 4 * heartbeatInterval } = options
  const heartbeatTimeout = checkedWholeDuration(
    'heartbeatTimeout',
    silence,
    2 * heartbeatInterval,
    Number.POSITIVE_INFINITY,
  )
  checkFunction('onError', onError)
  const rules: TopicOptions = {
    partitions: 1,
    retention: '15m',
    maxBytes: 64 * 2 ** 20,
    ...defined({ retention, maxRecords, maxBytes }),
  }
  const report = (error: unknown): void => void Promise.resolve(error).then(onError).catch(warn)
  return { troupe, topic: troupe.topic(defineTopic<Parcel>(name, rules)), heartbeatInterval, heartbeatTimeout, report }
}
