/** The driver for Troupe's own engine, through one local channel or one to each node. */

import { lazy, withGetters } from '../../base/lazy.ts'
import type { LastCall } from '../../call/caller-stack.ts'
import type { CallOptions, ClusterStatus, Measures, Migration, OperationOutcome } from '../../contract/contract.ts'
import type { SpanExchange } from '../../contract/facet/nodes.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { Backup } from './backup/backup.ts'
import { Restoration } from './backup/restore.ts'
import { LogTails } from './backup/tail.ts'
import { writeFenced } from './commit/guarded.ts'
import { NativeLeases } from './lease/lease.ts'
import { revokeAll } from './lease/revoke.ts'
import { NativeEventualMaps } from './map/eventual.ts'
import { NativeMaps } from './map/maps.ts'
import { ReadBackCheck } from './map/read-back.ts'
import { NativeRegisters } from './map/registers.ts'
import { catchUp } from './migration/catch-up.ts'
import { NativeMigration } from './migration/migration.ts'
import { NativePeers } from './peer/peers.ts'
import type { PieceSizes } from './queue/large.ts'
import type { NoteFile, SharedNotes } from './queue/notes.ts'
import { NativeQueues } from './queue/queue.ts'
import type { NotedLease } from './route/lease-notes.ts'
import { askMeasures, askStatus, NativeNodes } from './route/nodes.ts'
import { askOutcome } from './route/outcome.ts'
import { pingOf } from './route/ping.ts'
import { Router, type RouterOptions } from './route/router.ts'
import { NativeSpans } from './spans.ts'
import { NativeTopics } from './topic/topic.ts'

export interface NativeDriverOptions extends RouterOptions {
  /**
   * The file in which this process notes the messages whose handlers run, for an engine that ends and restarts with
   * this process.
   */
  readonly notes?: NoteFile | undefined
  /** Lets the drivers of one process write the same notes. Default: this driver has its own. */
  readonly sharedNotes?: SharedNotes | undefined
  /** The destination of this program's spans. Default: the collectors of the cluster. */
  readonly spans?: SpanExchange | undefined
  /** How large payloads are cut into pieces; for tests. */
  readonly sizes?: PieceSizes
}

export type NativeBackups = Pick<Backup, 'blocks' | 'blocksOnce' | 'leaderless' | 'identity'> &
  Pick<Restoration, 'restore' | 'cancel' | 'content'> & { tails(): LogTails }

/** The driver of Troupe's own engine, which can also back up and restore a whole cluster. */
export interface NativeDriver extends CompleteDriver {
  readonly backups: NativeBackups
  readonly migration: Migration
  readonly lastCall: LastCall
  /** Does what the option `notes` does, for a program that starts its node later. */
  keepNotes(file: NoteFile): void
  /** Ends the leases of a dead program. */
  revokeLeases(this: void, leases: readonly NotedLease[]): Promise<void>
}

/**
 * A driver for an engine in this process or for a cluster elsewhere. A write that is sent again, after a lost
 * connection or a change of leader, still happens at most once. A write that is aborted or out of time after it was
 * sent rejects with `OUTCOME_UNKNOWN`, whose `cause` is the signal's reason. Values handed in must not change until the
 * call settles; values handed out are views of the frames that brought them.
 */
export function nativeDriver(options: NativeDriverOptions, router: Router = new Router(options)): NativeDriver {
  const topics = lazy(() => new NativeTopics(router))
  let madeQueues: NativeQueues | undefined
  const queues = (): NativeQueues =>
    (madeQueues ??= new NativeQueues(router, { ...options, maps }, (name, call) => topics().prepare(name, call)))
  const maps: NativeMaps = new NativeMaps(router, (...write) => writeFenced(router, ...write), queues)
  if (router.invariants !== undefined) new ReadBackCheck(router, router.invariants)
  if (options.notes !== undefined) queues()
  const eventualMaps = lazy(() => new NativeEventualMaps(router))
  const registers = lazy(() => new NativeRegisters(router))
  const leaderless = () => ({ eventualMaps: eventualMaps(), registers: registers() })
  const locks = lazy(() => new NativeLeases(router))
  const backup = lazy(() => new Backup(router, leaderless()))
  const restoration = lazy(() => new Restoration(router, { ...leaderless(), maps, clock: router.clock }))
  const measures = (call: CallOptions): Promise<Measures> =>
    askMeasures(router, (topic, group) => topics().lagOf(topic, group, call), call)
  // A program makes, and so loads, only the facets that it uses.
  const later = {
    eventualMaps,
    registers,
    queues,
    queueAdmin: queues,
    messages: queues,
    flows: queues,
    schedules: () => queues().schedules,
    transactions: () => queues().transactions,
    topics,
    topicAdmin: topics,
    locks,
    elections: locks,
    leases: locks,
    peers: lazy(() => new NativePeers(router)),
  }
  const driver: Omit<NativeDriver, keyof typeof later> = {
    name: 'native',
    borrowsValues: true,
    lastCall: router.lastCall,
    maps,
    watches: maps,
    expiry: maps,
    atomics: maps,
    spans: options.spans ?? new NativeSpans(router),
    nodes: new NativeNodes(router),
    migration: new NativeMigration(router, queues, options.sizes),
    backups: backupsOf(backup, restoration, router),
    keepNotes: (file) => queues().keepNotes(file),
    revokeLeases: (leases) => revokeAll(router, leases),
    outcome: (operationId: string, call: CallOptions): Promise<OperationOutcome> =>
      askOutcome(router, operationId, call),
    status: (call: CallOptions): Promise<ClusterStatus> => askStatus(router, call),
    ping: pingOf(router, !options.direct),
    // A client has no node of its own, so it reports no measures: each node reports its own.
    ...(options.direct ? {} : { measures }),
    catchUp: (call: CallOptions): Promise<void> => catchUp(router, call),
    settled: (): Promise<void> => router.settled(),
    close: (): Promise<void> => {
      madeQueues?.close()
      options.renewer?.close()
      return router.close()
    },
  }
  return withGetters(driver, later)
}

function backupsOf(backup: () => Backup, restoration: () => Restoration, router: Router): NativeBackups {
  return {
    tails: lazy(() => new LogTails(router)),
    leaderless: (...given) => backup().leaderless(...given),
    blocks: (...given) => backup().blocks(...given),
    blocksOnce: (...given) => backup().blocksOnce(...given),
    identity: (...given) => backup().identity(...given),
    restore: (...given) => restoration().restore(...given),
    cancel: (...given) => restoration().cancel(...given),
    content: (...given) => restoration().content(...given),
  }
}
