/**
 * Gathers the calls of a turn of the event loop for one queue into requests of ten entries each. Each call settles when
 * its own entry has an answer.
 */

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { TroupeError } from '../../base/error.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { FailedAttempt, pauses, type Request, reasonOf, type SqsClient } from './client.ts'
import { refusalOf } from './refusal.ts'

const MOST_ENTRIES = 10
const MOST_BYTES: number = 1024 * 1024
/** How many requests of one kind may be on their way for a queue. */
const MOST_REQUESTS = 32
/** How many calls may wait for an answer. */
const MOST_WAITING = 20_000

/** The answer of SQS to a batch. */
export interface BatchAnswer<Answer> {
  readonly Successful?: readonly (Answer & { readonly Id: string | undefined })[] | undefined
  readonly Failed?:
    | readonly {
        readonly Id: string | undefined
        readonly Code: string | undefined
        readonly Message?: string | undefined
        readonly SenderFault: boolean | undefined
      }[]
    | undefined
}

export interface BatchPorts<Body, Answer> {
  readonly client: SqsClient
  readonly send: (request: {
    readonly QueueUrl: string
    readonly Entries: (Body & { readonly Id: string })[]
  }) => Request<BatchAnswer<Answer>>
  /** Whether a request to this queue does no harm if SQS executes it twice. */
  readonly isRepeatable: (url: string) => boolean
}

export interface Entry<Body> {
  readonly body: Body
  /** The size that counts towards the limit of a request. */
  readonly bytes: number
  /**
   * The group of the entry. Entries of one group are stored in the order of their calls. Undefined: the order is of no
   * account.
   */
  readonly group: string | undefined
}

interface Waiting<Body, Answer> extends Entry<Body> {
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
  /** Stops watching the timeout and the signal of the call. */
  readonly leave: () => void
  /** Whether the call is in a request that has no answer yet. */
  isSent: boolean
  /** Whether SQS may have executed the call in an earlier request. */
  isUnclear: boolean
  isOver: boolean
  last: TroupeError | undefined
}

/** The requests of one kind to all queues. */
export class Requests<Body extends object, Answer> {
  readonly #ports: BatchPorts<Body, Answer>
  /** The queues with calls that are under way. */
  readonly #busy = new Map<string, Batches<Body, Answer>>()

  constructor(ports: BatchPorts<Body, Answer>) {
    this.#ports = ports
  }

  /** Resolves with the answer of SQS to this entry. */
  add(url: string, entry: Entry<Body>, options: CallOptions): Promise<Answer> {
    const busy = this.#busy.get(url)
    if (busy !== undefined) return busy.add(entry, options)
    const batches = new Batches(this.#ports, url, () => this.#busy.delete(url))
    const answer = batches.add(entry, options)
    // A call that was refused at once has not made the queue busy.
    if (!batches.isIdle) this.#busy.set(url, batches)
    return answer
  }
}

class Batches<Body extends object, Answer> {
  readonly #ports: BatchPorts<Body, Answer>
  readonly #url: string
  readonly #onIdle: () => void
  /** The calls that the next requests take. */
  #ready: Waiting<Body, Answer>[] = []
  /** For each group with a call in `#ready` or on its way: the later calls of the group. */
  readonly #groups = new Map<string, Waiting<Body, Answer>[]>()
  #waiting = 0
  #requests = 0
  #isScheduled = false

  /** @param onIdle called when no call is under way any more */
  constructor(ports: BatchPorts<Body, Answer>, url: string, onIdle: () => void) {
    this.#ports = ports
    this.#url = url
    this.#onIdle = onIdle
  }

  add({ body, bytes, group }: Entry<Body>, options: CallOptions): Promise<Answer> {
    return new Promise((resolve, reject) => {
      if (this.#waiting >= MOST_WAITING)
        throw new TroupeError('OVERLOADED', `${this.#waiting} calls wait for SQS already: send more slowly`)
      const leave = this.#ports.client.watch(options, (reason) =>
        this.#end(call, call.isSent || call.isUnclear ? unclear(reason) : reasonOf({ reason }, call.last)),
      )
      const call: Waiting<Body, Answer> = {
        body,
        bytes,
        group,
        resolve,
        reject,
        leave,
        isSent: false,
        isUnclear: false,
        isOver: false,
        last: undefined,
      }
      this.#waiting++
      this.#enqueue(call)
    })
  }

  /** Whether no call is under way. */
  get isIdle(): boolean {
    return this.#requests === 0 && this.#ready.length === 0
  }

  #enqueue(call: Waiting<Body, Answer>): void {
    const followers = call.group === undefined ? undefined : this.#groups.get(call.group)
    if (followers !== undefined) {
      followers.push(call)
      return
    }
    if (call.group !== undefined) this.#groups.set(call.group, [])
    this.#ready.push(call)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      while (this.#ready.length > 0 && this.#requests < MOST_REQUESTS) void this.#run(this.#take())
    })
  }

  /** Takes the calls of the next request: as many as fit, and of each group the oldest ones. */
  #take(): Waiting<Body, Answer>[] {
    const batch: Waiting<Body, Answer>[] = []
    let [bytes, taken] = [0, 0]
    const fits = (call: Waiting<Body, Answer>): boolean =>
      batch.length === 0 || (batch.length < MOST_ENTRIES && bytes + call.bytes <= MOST_BYTES)
    for (const first of this.#ready) {
      if (!fits(first)) break
      taken++
      const followers = (first.group === undefined ? undefined : this.#groups.get(first.group)) ?? []
      for (let call: typeof first | undefined = first; call !== undefined && fits(call); call = followers[0]) {
        batch.push(call)
        bytes += call.bytes
        if (call !== first) followers.shift()
      }
    }
    this.#ready = this.#ready.slice(taken)
    return batch
  }

  async #run(batch: readonly Waiting<Body, Answer>[]): Promise<void> {
    this.#requests++
    for (const pause of pauses()) {
      const left = batch.filter(({ isOver }) => !isOver)
      if (left.length === 0) break
      await this.#attempt(left)
      if (left.some(({ isOver }) => !isOver)) await sleep(pause)
    }
    this.#requests--
    for (const group of new Set(batch.map((call) => call.group))) if (group !== undefined) this.#release(group)
    if (this.isIdle) this.#onIdle()
    else this.#schedule()
  }

  /** Sends the calls once, and ends those that have an answer. */
  async #attempt(calls: readonly Waiting<Body, Answer>[]): Promise<void> {
    const { client, send } = this.#ports
    const isRepeatable = this.#ports.isRepeatable(this.#url)
    for (const call of calls) call.isSent = true
    try {
      const request = {
        QueueUrl: this.#url,
        Entries: calls.map(({ body }, at) => Object.assign({ Id: `${at}` }, body)),
      }
      const answer = await client.attempt(send(request), undefined)
      for (const success of answer.Successful ?? []) this.#end(calls[Number(success.Id)], undefined, success)
      for (const { Id, Code = 'Failed', Message = '', SenderFault } of answer.Failed ?? []) {
        const call = calls[Number(Id)]
        const { error, isPassing } = refusalOf({
          name: Code,
          message: Message,
          status: SenderFault === false ? 500 : 400,
        })
        // End a failed call of a group: a later call of the group may have succeeded, and repeating this one would
        // change their order.
        if (!isPassing || call?.group !== undefined) this.#refuse(call, error)
        else if (call !== undefined) Object.assign(call, { isSent: false, last: error })
      }
      for (const call of calls.filter(({ isSent, isOver }) => isSent && !isOver)) {
        call.isUnclear = true
        if (!isRepeatable) this.#end(call, unclear('SQS has left it out'))
      }
    } catch (error) {
      if (!(error instanceof FailedAttempt)) {
        for (const call of calls) this.#end(call, unclear(error))
        return
      }
      const { refusal } = error
      for (const call of calls) {
        call.last = refusal.error
        call.isSent = false
        call.isUnclear ||= refusal.isUnclear
        if (!refusal.isPassing || (call.isUnclear && !isRepeatable)) this.#refuse(call, refusal.error)
      }
    }
  }

  #release(group: string): void {
    const next = this.#groups.get(group)?.shift()
    if (next === undefined) this.#groups.delete(group)
    else this.#ready.push(next)
  }

  /** Ends a refused call. The refusal does not tell whether an earlier request took effect, unless the message is gone. */
  #refuse(call: Waiting<Body, Answer> | undefined, error: TroupeError): void {
    this.#end(call, call?.isUnclear === true && error.code !== 'FENCED' ? unclear(error) : error)
  }

  #end(call: Waiting<Body, Answer> | undefined, error: unknown, answer?: Answer): void {
    if (call === undefined || call.isOver) return
    call.isOver = true
    call.leave()
    this.#waiting--
    if (answer === undefined) call.reject(error)
    else call.resolve(answer)
  }
}

function unclear(cause: unknown): TroupeError {
  return new TroupeError(
    'OUTCOME_UNKNOWN',
    'SQS did not answer: the call may have taken effect. Repeat the call if a second execution does no harm.',
    { cause, details: { operationId: randomUUID() } },
  )
}
