/** Ends a Troupe: at once, or after its work is finished. */

import { LONGEST_MS } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type { UnfinishedWrites } from '../../call/unfinished-writes.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { lastBackupMs } from '../../contract/model/backup.ts'
import { isLastStop } from '../../contract/model/status.ts'
import { stopActors } from '../actor/process/stop.ts'
import type { Trimmer } from '../data/map/trimmer.ts'
import { waitAtMost } from '../data/waiting.ts'
import type { Working } from '../message/parts.ts'
import type { ActorParts } from './actor-parts.ts'
import type { TroupeParts } from './parts.ts'

/** How long a program that closes may take to enforce the limits of the maps that it has just written. */
const TRIM_MS: Millis = 1000
const STATUS_MS: Millis = 500
/** How long handlers may still finish before they are given back. */
const GRACE_MS: Millis = 100

/** The parts of a Troupe that must end with it. */
interface Running {
  readonly driver: Pick<CompleteDriver, 'settled' | 'close' | 'status'>
  /** Undefined while the program has not used actors. */
  readonly actors: ActorParts | undefined
  readonly trimmer: Pick<Trimmer, 'ended'>
}

export interface EndingPorts extends TimePorts {
  readonly unfinished: UnfinishedWrites
  /** Tells the node in this process when it must stop, so that its data can move while handlers finish. */
  readonly announceStop?: ((timeout: Millis) => void) | undefined
  /** Lets the node in this process finish its work and hand over its leaderships. Absent if there is none. */
  readonly drain?: ((timeout: Millis) => Promise<void>) | undefined
  /** Ends the engine and the threads that were started together with the driver. Called when the driver has closed. */
  readonly close?: (() => Promise<void>) | undefined
  readonly beforeTermination?: TroupeParts['beforeTermination'] | undefined
  /** Called before the driver closes, and when it has closed. */
  readonly closing: () => void
}

/** A set that says when it gets a worker. */
class Workers extends Set<Working> {
  onAdded: (() => void) | undefined

  override add(worker: Working): this {
    this.onAdded?.()
    return super.add(worker)
  }
}

export class Ending {
  /** The workers that have not ended. */
  readonly workers: Workers = new Workers()
  readonly #ending = new AbortController()
  readonly #closing = new AbortController()
  readonly #ports: EndingPorts
  readonly #running: () => Running
  /** How many calls of `request` wait for each queue. */
  readonly #requests = new Map<string, number>()
  #refusesJobs = false
  #drained: Promise<void> | undefined
  #closed: Promise<void> | undefined
  #unlisten: (() => void) | undefined

  /** @param running is called when the Troupe ends, because its parts need the signals of this object */
  constructor(ports: EndingPorts, running: () => Running) {
    this.#ports = ports
    this.#running = running
    // A program without workers leaves its signals alone.
    this.workers.onAdded = () => {
      if (this.#closed === undefined) this.#unlisten ??= ports.beforeTermination?.(() => this.#giveBack())
    }
  }

  /** Aborts when the Troupe begins to drain or close, or when its engine fails. */
  get signal(): AbortSignal {
    return this.#ending.signal
  }

  get closed(): AbortSignal {
    return this.#closing.signal
  }

  /** Lets workers take no more jobs. Requests that still run may need entities, workflows, and the queues that they ask. */
  refuseJobs(): void {
    this.#refusesJobs = true
    for (const worker of this.workers) worker.refuseJobs?.((queue) => this.#requests.has(queue))
  }

  /** Notes that a call waits for a job of this queue, until the returned function is called. */
  readonly requesting = (queue: string): (() => void) => {
    this.#requests.set(queue, (this.#requests.get(queue) ?? 0) + 1)
    if (this.#refusesJobs) for (const worker of this.workers) worker.resume?.(queue)
    return () => {
      const left = (this.#requests.get(queue) ?? 1) - 1
      if (left === 0) this.#requests.delete(queue)
      else this.#requests.set(queue, left)
    }
  }

  async drain(timeout: Millis): Promise<void> {
    this.#drained ??= this.#closed ?? this.#finish(timeout)
    // Close a node that cannot hand over its leaderships nevertheless: the other nodes elect new leaders without it.
    await this.#drained.catch(() => undefined)
    await this.close()
  }

  close(): Promise<void> {
    this.fail(closing())
    this.#closed ??= this.#closeParts()
    return this.#closed
  }

  /** Ends the Troupe, because its engine has failed, or because it closes. */
  fail(reason: unknown): void {
    const { actors } = this.#running()
    // Actors end first: they would count the loss of their locks as a crash.
    actors?.program.kill()
    this.end(reason)
    this.#closing.abort(reason)
    for (const worker of this.workers) void worker.close()
    actors?.programs.leave()
  }

  end(reason: unknown): void {
    if (!this.#ending.signal.aborted) this.#ending.abort(reason)
  }

  /**
   * Waits for handlers, then for writes, then for the handover. Workers begin to drain before `signal` aborts.
   * Otherwise a handler that ends because of the signal would make room for another message.
   */
  async #finish(timeout: Millis): Promise<void> {
    const { drain, clock } = this.#ports
    const { driver } = this.#running()
    this.#ports.announceStop?.(timeout)
    const end = clock.now() + timeout
    const left = (): Millis => Math.max(0, end - clock.now())
    const drains = [...this.workers].map((worker) => worker.drain({ timeout: Math.min(timeout, LONGEST_MS) }))
    this.end(closing())
    const handled = Promise.allSettled(drains)
    const reserveMs = drain === undefined || drains.length === 0 ? 0 : await this.#reserveOf(handled, timeout)
    const spare = (): Millis => Math.max(0, left() - reserveMs)
    if (reserveMs === 0) await handled
    const { actors } = this.#running()
    if (actors !== undefined) await stopActors(actors.program, spare())
    await waitAtMost(this.#ports, spare(), Promise.all([this.#ports.unfinished.settled(), driver.settled()]))
    await drain?.(left())
  }

  /** Ends all work as an orderly stop does. The Troupe stays open, because code that holds its locks still runs. */
  async #giveBack(): Promise<void> {
    const workers = [...this.workers]
    const drained = Promise.allSettled(workers.map((worker) => worker.drain({ timeout: GRACE_MS })))
    this.end(closing())
    // An earlier drain may have more time.
    await waitAtMost(this.#ports, 2 * GRACE_MS, drained)
    const closed = Promise.allSettled(
      workers.flatMap((worker) => (worker.giveBack === undefined ? worker.close() : [])),
    )
    // Runs note the stop under the locks of their shards. But another write may wait for long, as for a full queue.
    const written = closed.then(() => this.#running().driver.settled())
    await waitAtMost(this.#ports, 4 * GRACE_MS, written)
    await Promise.allSettled([drained, written, ...workers.map((worker) => worker.giveBack?.())])
  }

  /** Returns the time that a last backup needs, if handlers still run when only this time is left. */
  async #reserveOf(handled: Promise<unknown>, timeout: Millis): Promise<Millis> {
    const reserveMs = lastBackupMs(timeout)
    let isHandled = false
    await waitAtMost(
      this.#ports,
      timeout - reserveMs,
      handled.then(() => (isHandled = true)),
    )
    if (isHandled) return 0
    const status = await this.#running()
      .driver.status({ timeout: STATUS_MS })
      .catch(() => undefined)
    return status !== undefined && isLastStop(status) ? reserveMs : 0
  }

  async #closeParts(): Promise<void> {
    this.#ports.closing()
    const { driver, trimmer } = this.#running()
    try {
      const { ended } = trimmer
      if (ended !== undefined) await waitAtMost(this.#ports, TRIM_MS, ended)
      await driver.close()
    } finally {
      // Closing the driver has ended the calls that were under way, and their spans.
      this.#ports.closing()
      this.#unlisten?.()
      await this.#ports.close?.()
    }
  }
}

function closing(): TroupeError {
  return new TroupeError('CLOSED', 'this Troupe is closing: open another one for further calls')
}
