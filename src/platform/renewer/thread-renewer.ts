/** A renewer, as the program's thread sees it. It starts when it is first needed. */

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import type { Millis } from '../../base/time.ts'
import type { Delegation } from '../../native/client/route/renewer.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { RealClock } from '../system/clock.ts'
import { engineEntry, startOwnThread } from '../thread/thread-file.ts'
import { failRenewer } from './failure.ts'
import type { RenewerData, RenewerRoute, ToRenewer } from './message.ts'
import { SharedRenewals } from './shared-renewals.ts'

/** Lets another thread serve the renewer's port. Rejects if that thread fails. */
type Start = (port: MessagePort) => Promise<void>

/** With the default `Task`, it is the `Renewer` of Troupe's own driver. */
export class ThreadRenewer<Task = Delegation> {
  readonly #start: Start
  readonly #log: Pick<Log, 'add'>
  readonly #clock = new RealClock()
  #started: { readonly port: MessagePort; readonly ready: Promise<void> } | undefined
  #isClosed = false

  constructor(start: Start, log: Pick<Log, 'add'>) {
    this.#start = start
    this.#log = log
  }

  async ready(): Promise<void> {
    await this.#running()?.ready
  }

  take(delegation: Task, sentAt: Millis): SharedRenewals {
    const renewals = new SharedRenewals(this.#clock)
    renewals.sentAt = sentAt
    renewals.answeredAt = this.#clock.now()
    this.#running()?.port.postMessage({ delegation, cells: renewals.cells } satisfies ToRenewer<Task>)
    return renewals
  }

  close(): void {
    this.#isClosed = true
    this.#started?.port.close()
  }

  #running(): { readonly port: MessagePort; readonly ready: Promise<void> } | undefined {
    if (this.#started !== undefined || this.#isClosed) return this.#started
    const { port1: port, port2: far } = new MessageChannel()
    const ready = new Promise<void>((resolve) => void port.once('message', resolve).once('close', resolve))
    this.#start(far).catch((error: unknown) => failRenewer(port, this.#log, error))
    this.#started = { port, ready }
    return this.#started
  }
}

/** Runs a renewer in a thread of its own. The thread has the engine's entry file, which every bundle contains. */
export async function startRenewerThread(way: RenewerRoute, port: MessagePort): Promise<void> {
  const workerData: RenewerData = { way, port }
  const worker = startOwnThread(await engineEntry(), { workerData, transferList: [port], name: 'troupe renewer' })
  worker.unref()
  await new Promise((resolve, reject) => worker.once('exit', resolve).on('error', reject))
}
