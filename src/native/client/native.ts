/** The driver for Troupe's own engine, through one local channel or one to each node. */

import { storedKey } from '../../base/key/hash-range.ts'
import { isHashRanged, isRanged } from '../../base/key/ranged-name.ts'
import type { Random } from '../../base/random.ts'
import type { TimePorts } from '../../base/time.ts'
import type {
  Absent,
  Accepted,
  AckOptions,
  CallOptions,
  Change,
  ClusterStatus,
  KeyRange,
  KeyReadOptions,
  MapSize,
  Maps,
  Measures,
  OperationOutcome,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Watches,
  WatchOptions,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import type { SpanExchange } from '../../contract/facet/spans.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { Meters } from '../../telemetry/metric/meters.ts'
import { COMMAND } from '../format/command/command.ts'
import { NativeBackups } from './backup/backups.ts'
import { NativeLeases } from './lease/lease.ts'
import { explained, onAll, onLeader } from './map/ack.ts'
import { clearMap } from './map/clear.ts'
import { NativeEventualMaps } from './map/eventual.ts'
import { scanSlots, watchSlots } from './map/hash-ranges.ts'
import { listMaps } from './map/list.ts'
import { maxAgeOf } from './map/local.ts'
import { PagedScan } from './map/paged.ts'
import { RangedMaps } from './map/ranged.ts'
import { SpotCheck } from './map/read-back.ts'
import { DELETE, GET, GET_OR_STALE, LOCAL_GET, SET } from './map/record.ts'
import { NativeRegisters } from './map/registers.ts'
import { scan } from './map/scan.ts'
import { askMeasures } from './measures.ts'
import { askOutcome } from './outcome.ts'
import { NativePeers } from './peer/peers.ts'
import type { PieceSizes } from './queue/large.ts'
import type { NoteFile, SharedNotes } from './queue/notes.ts'
import { NativeQueues } from './queue/queue.ts'
import { Bodies, commandVerb } from './route/body.ts'
import type { Deputy } from './route/deputy.ts'
import { fenceOf } from './route/fence.ts'
import type { Connect } from './route/links.ts'
import { NativeNodes } from './route/nodes.ts'
import { onReady } from './route/on-ready.ts'
import { Operation, type Verb } from './route/operation.ts'
import { type ChangeEffect, changePart, revisionNumber } from './route/parts.ts'
import { Router } from './route/router.ts'
import { submitAs } from './route/submit-as.ts'
import { orderedKey } from './route/write-order.ts'
import { NativeSpans } from './spans.ts'
import { askStatus } from './status.ts'
import type { WatchedPlace } from './stream/layout.ts'
import { watch } from './stream/watch.ts'
import { NativeTopics } from './topic/topic.ts'

export interface NativeDriverOptions extends TimePorts {
  /** Creates the ids of sessions, which must be unique in the cluster: seed it from the system's randomness. */
  readonly random: Random
  /** Opens a channel to the engine at an address. Called again when a channel is lost. */
  readonly connect: Connect
  /** The first addresses to connect to. An embedded engine has one, which may be `''`. */
  readonly seeds: readonly string[]
  /** Whether to connect to the leaders of all shards directly. Otherwise the seeds forward all requests. */
  readonly direct: boolean
  /** Whether the engine runs in this process. The driver then does not check whether its channel has gone silent. */
  readonly isInProcess?: boolean | undefined
  /** Aborts with the reason if the engine ends by itself. Calls then reject with this reason. */
  readonly failed?: AbortSignal | undefined
  /** Renews the locks and memberships that have a `pauseLimit`. The driver closes it. */
  readonly deputy?: Deputy | undefined
  /** Prints warnings, such as one about changed rules of a queue. */
  readonly warn?: ((message: string) => void) | undefined
  /**
   * The file in which this process notes the messages whose handlers run, for an engine that ends and restarts with
   * this process.
   */
  readonly notes?: NoteFile | undefined
  /** Lets the drivers of one process write the same notes. Default: this driver has its own. */
  readonly sharedNotes?: SharedNotes | undefined
  /** The destination of this program's spans. Default: the collectors of the cluster. */
  readonly spans?: SpanExchange | undefined
  /** Counts the calls of the application. */
  readonly meters?: Meters | undefined
  /** Reports violations of guarantees. */
  readonly log?: Log | undefined
  /** How large payloads are cut into pieces; for tests. */
  readonly sizes?: PieceSizes
}

/** The driver of Troupe's own engine, which can also back up and restore a whole cluster. */
export interface NativeDriver extends CompleteDriver {
  readonly backups: NativeBackups
  /** Does what the option `notes` does, for a program that starts its node later. */
  keepNotes(file: NoteFile): void
}

/**
 * A driver for an engine in this process or for a cluster elsewhere. A write that is sent again, after a lost
 * connection or a change of leader, still happens at most once. A write that is aborted or out of time after it was
 * sent rejects with `OUTCOME_UNKNOWN`, whose `cause` is the signal's reason. Values handed in must not change until the
 * call settles; values handed out are views of the frames that brought them.
 */
export function nativeDriver(options: NativeDriverOptions): NativeDriver {
  const router = new Router(options)
  const maps = new NativeMaps(router, options)
  if (router.invariants !== undefined) new SpotCheck(router, options, router.invariants)
  const topics = new NativeTopics(router, options)
  const queues = new NativeQueues(router, options, (name, call) => topics.prepare(name, call))
  const leaderless = {
    eventualMaps: new NativeEventualMaps(router, options.clock),
    registers: new NativeRegisters(router),
  }
  const locks = new NativeLeases(router, options)
  const measures = (call: CallOptions): Promise<Measures> =>
    askMeasures(router, (topic, group) => topics.lagOf(topic, group, call), call)
  return {
    name: 'native',
    borrowsValues: true,
    maps,
    watches: maps,
    ...leaderless,
    queues,
    queueAdmin: queues,
    messages: queues,
    flows: queues,
    schedules: queues,
    topics,
    topicAdmin: topics,
    locks,
    elections: locks,
    leases: locks,
    peers: new NativePeers(router, options),
    transactions: queues.transactions,
    spans: options.spans ?? new NativeSpans(router, options),
    nodes: new NativeNodes(router),
    backups: new NativeBackups(router, { ...options, ...leaderless, maps }),
    keepNotes: queues.keepNotes,
    outcome: (operationId: string, call: CallOptions): Promise<OperationOutcome> =>
      askOutcome(router, operationId, call),
    status: (call: CallOptions): Promise<ClusterStatus> => askStatus(router, call),
    // A client has no node of its own, so it reports no measures: each node reports its own.
    ...(options.direct ? {} : { measures }),
    settled: (): Promise<void> => router.settled(),
    close: (): Promise<void> => {
      queues.close()
      options.deputy?.close()
      return router.close()
    },
  }
}

class NativeMaps implements Maps, Watches {
  readonly #router: Router
  readonly #ports: NativeDriverOptions
  readonly #bodies = new Bodies()
  readonly #ranged: RangedMaps

  constructor(router: Router, ports: NativeDriverOptions) {
    this.#router = router
    this.#ports = ports
    this.#ranged = new RangedMaps(router)
  }

  /** Submits an operation with a key. */
  #submit<Answer>(operation: Operation<Answer>, options: CallOptions): Promise<Answer> {
    const { map, key, verb } = operation
    if (!isRanged(map)) return this.#router.submit(operation, options)
    return this.#ranged.submit(operation, options, verb.isWrite ? [orderedKey(map, key)] : undefined)
  }

  #isReadyFor(map: string): boolean {
    return this.#router.lanes.ranges.length > 0 || !isRanged(map)
  }

  get(map: string, key: string, options: KeyReadOptions): Promise<StoredValue | Absent> {
    return this.#submit(readOf(map, key, options), options)
  }

  getAs<Result>(
    map: string,
    key: string,
    options: KeyReadOptions,
    convert: (found: StoredValue | Absent) => Result,
  ): Promise<Result> {
    if (!this.#isReadyFor(map)) return this.get(map, key, options).then(convert)
    return submitAs(this.#router, readOf(map, key, options), options, convert)
  }

  set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    if (options.fence !== undefined)
      return this.#fenced({ type: 'set', map, key, value, ...conditionOf(options) }, options).then(
        ({ revision, receipt }) => ({ revision, receipt }),
      )
    const ifRevision = revisionNumber(options.ifRevision)
    return this.#submit(new Operation(SET, { map, key: keyIn(map, key), value, ifRevision }), options)
  }

  delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    if (options.fence !== undefined) return this.#fenced({ type: 'delete', map, key, ...conditionOf(options) }, options)
    const ifRevision = revisionNumber(options.ifRevision)
    return this.#submit(new Operation(DELETE, { map, key: keyIn(map, key), ifRevision }), options)
  }

  async writeWithAck(map: string, key: string, value: Uint8Array | undefined, options: AckOptions): Promise<Accepted> {
    const change = value === undefined ? ({ type: 'delete' } as const) : ({ type: 'set', value } as const)
    try {
      if (options.fence === undefined) {
        const verb: Verb<Accepted> = WITH_ACK[options.ack][change.type]
        const ifRevision = revisionNumber(options.ifRevision)
        return await this.#submit(new Operation(verb, { map, key: keyIn(map, key), ...change, ifRevision }), options)
      }
      const { existed, ...written } = await this.#fenced(
        { ...change, map, key, ...conditionOf(options) },
        options,
        FENCED_ON_ALL,
      )
      const result = value === undefined ? { existed, ...written } : written
      return result
    } catch (error) {
      throw explained(error, options)
    }
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry> {
    if (isHashRanged(map)) return new PagedScan(scanSlots(this.#ranged, { map, range }, options), options.signal)
    const pages = isRanged(map) ? this.#ranged.scan(map, range, options) : scan(this.#router, map, range, options)
    return new PagedScan(pages, options.signal)
  }

  /** Writes a change of a map in one transaction with its fence, before the writes that are called later. */
  #fenced(
    change: ChangeEffect,
    options: WriteOptions,
    verbs = FENCED,
  ): Promise<Written & { readonly existed: boolean }> {
    return new Promise((resolve, reject) =>
      onReady(this.#router, () => resolve(this.#sendFenced(change, options, verbs)), reject, options),
    )
  }

  async #sendFenced(
    change: ChangeEffect,
    options: WriteOptions,
    verbs: typeof FENCED,
  ): Promise<Written & { readonly existed: boolean }> {
    const { fence } = options
    const shard = this.#router.shardOf(change.map, change.key)
    const guard = fence === undefined ? [] : [fenceOf(this.#router, fence, shard)]
    const value = this.#bodies.transaction([...guard, changePart(change)])
    const done = await this.#router.submit(
      new Operation(verbs[change.type], { map: change.map, key: change.key, shard, value }),
      options,
    )
    return { existed: done.status === 'ok', revision: BigInt(done.revision), receipt: done.receipt }
  }

  clear(map: string, options: CallOptions): Promise<number> {
    if (isRanged(map)) return this.#ranged.clear(this.#bodies, map, options)
    return clearMap(this.#router, this.#bodies, map, options)
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return listMaps(this.#router, options)
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    const ready = (): Promise<void> => this.#ranged.whenReady({ timeout: Number.POSITIVE_INFINITY })
    const revisionOf = (part: WatchedPlace): Promise<number | undefined> => this.#ranged.revisionOf(part)
    const watchStored = (stored: KeyRange): AsyncIterable<Change> =>
      watch(this.#router, { ...this.#ports, ready, revisionOf }, { map, ...stored }, options)
    return isHashRanged(map) ? watchSlots(watchStored, range) : watchStored(range)
  }
}

const FENCED = {
  set: commandVerb(COMMAND.transaction, SET.measured),
  delete: commandVerb(COMMAND.transaction, DELETE.measured),
}
const FENCED_ON_ALL = { set: onAll(FENCED.set), delete: onAll(FENCED.delete) }
const WITH_ACK = {
  leader: { set: onLeader(SET), delete: onLeader(DELETE) },
  all: { set: onAll(SET), delete: onAll(DELETE) },
}

/** Returns a key as its map stores it. */
function keyIn(map: string, key: string): string {
  return isHashRanged(map) ? storedKey(key) : key
}

function readOf(map: string, key: string, options: KeyReadOptions): Operation<StoredValue | Absent> {
  const maxAge = maxAgeOf(options.read)
  const current = options.onPartition === 'read-stale' ? GET_OR_STALE : GET
  return new Operation(maxAge < 0 ? current : LOCAL_GET, { map, key: keyIn(map, key), maxAge })
}

function conditionOf({ ifRevision }: WriteOptions): { readonly ifRevision?: bigint } {
  return ifRevision === undefined ? {} : { ifRevision }
}
