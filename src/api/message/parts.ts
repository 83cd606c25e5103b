/** The parts that all handles of queues and topics share. */

import type { BytePool } from '../../base/binary/byte-pool.ts'
import type { Random } from '../../base/random.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type { ValueCodec } from '../../base/value/codec.ts'
import type { LastCall } from '../../call/caller-stack.ts'
import type { UnfinishedWrites } from '../../call/unfinished-writes.ts'
import type { CallOptions, Delivery, NamedQueue } from '../../contract/contract.ts'
import type { Combination } from '../../contract/middleware/combined.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { HandlerMeters } from '../../telemetry/metric/handler-meters.ts'
import type { Tracer } from '../../telemetry/trace/tracer.ts'
import type { Caches } from '../data/cache/caches.ts'
import type { HotReload } from '../data/hot-reload.ts'
import type { Definitions } from '../data/map/definitions.ts'
import type { Trimmer } from '../data/map/trimmer.ts'
import type { WriteQueues } from '../data/map/write-queue.ts'
import type { Activity } from './activity.ts'
import type { Around } from './around.ts'
import type { HistoryOption, HistoryTopics } from './history.ts'
import type { SignalEffect } from './signal-run.ts'
import type { Solitude } from './solitude.ts'
import type { WorkerProblems } from './worker-problems.ts'

/** A message that did not fit the schema of this process. */
export interface SchemaMismatch {
  /** When the message first failed to fit the schema. */
  readonly since: Millis
  readonly attempt: number
}

/** A component that works in the background until the Troupe drains or closes. */
export interface Working {
  /** The queue whose messages it takes. */
  readonly queue?: NamedQueue
  /** Whether it runs a handler, or has a message for one. */
  readonly isBusy?: boolean
  /** Takes no more of the application's own messages, unless a call of this program waits for its queue. */
  refuseJobs?(isRequested: (queue: string) => boolean): void
  /** Takes messages again if it works on this queue. */
  resume?(queue: string): void
  /** Leaves the work that still runs to other programs. Without this method, `close` does that. */
  giveBack?(): unknown
  drain(options: { readonly timeout: Millis }): Promise<unknown>
  close(): Promise<void>
}

/** The histories of queues, as handles and workers use them. The class `Histories` describes the methods. */
export interface QueueHistories {
  use(queue: HistoryOption): unknown
  record(queue: HistoryOption, consumer: string, consume: () => AsyncIterable<Delivery>): AsyncIterable<Delivery>
  find(queue: HistoryOption, options: CallOptions): Promise<HistoryTopics>
  purge(queue: string, key: string, options: CallOptions): Promise<void>
  delete(queue: string, options: CallOptions): Promise<void>
}

export interface MessageParts extends TimePorts {
  /** The driver for calls that nobody has asked for. They must not use up the traces of the application. */
  readonly untraced?: MessageParts['driver']
  readonly driver: CompleteDriver
  readonly lastCall?: LastCall
  readonly unfinished?: UnfinishedWrites
  /** Undefined if the program has only one engine. */
  readonly engineOfQueue?: Combination['engineOfQueue'] | undefined
  /** It knows only full names, which include the `namespace`. */
  readonly migrationOfTopics?: CompleteDriver['migration']
  readonly namespace?: string | undefined
  readonly codec: ValueCodec
  /** The memory for payloads that are passed straight to the driver. Undefined if the driver may keep them. */
  readonly pool: BytePool | undefined
  readonly random: Random
  /** Aborts when the Troupe ends. The reason is a `CLOSED` error if the application closed it. */
  readonly ending: AbortSignal
  /** Aborts when `retire` has given its notice, so that the streams of browsers let their server close. */
  readonly retired?: AbortSignal
  /** The workers that have not ended. The Troupe drains and closes them together with itself. */
  readonly workers: Set<Working>
  /** Notes that a call waits for a job of a queue, until the returned function is called. */
  readonly requesting?: ((queue: string) => () => void) | undefined
  /** The messages that do not fit a schema of this process, by queue and id. */
  readonly mismatches: Map<string, SchemaMismatch>
  /** The messages and records with a key that wait for a schema, or for earlier ones. */
  readonly sends: WriteQueues
  readonly problems: WorkerProblems
  readonly solitude: Solitude
  readonly around?: Around | undefined
  readonly histories: () => QueueHistories
  readonly signalEffect: SignalEffect
  readonly trimmer: Pick<Trimmer, 'written'>
  readonly definitions?: Pick<Definitions, 'use'> | undefined
  /** The caches of maps, which must learn what handlers write. */
  readonly caches?: Caches | undefined
  readonly activity?: Activity
  readonly handlers?: HandlerMeters | undefined
  /** Makes spans. Undefined if this program cannot make any. */
  readonly tracer?: Tracer | undefined
  /** Has the name of the program, which is the default name of its workers. */
  readonly program?: { readonly name: string } | undefined
  /** Called before a worker begins. */
  readonly handling?: (() => void) | undefined
  /** Undefined if no other Troupe of this process can share the node. */
  readonly hotReload?: HotReload | undefined
  /** Reports problems that no call can report. */
  readonly log?: Log | undefined
}
