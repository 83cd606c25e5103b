/**
 * Gathers the calls of a turn of the event loop for one queue into requests of ten entries each. Each call settles when
 * its own entry has an answer.
 */

import type {
  ChangeMessageVisibilityBatchRequestEntry,
  ChangeMessageVisibilityBatchResultEntry,
  DeleteMessageBatchRequestEntry,
  DeleteMessageBatchResultEntry,
  SendMessageBatchRequestEntry,
  SendMessageBatchResultEntry,
} from '@aws-sdk/client-sqs'
import { Backoff } from '../../base/backoff.ts'
import { TroupeError } from '../../base/error.ts'
import { type Batch, type BatchedCall, Batcher } from '../../call/batch.ts'
import { pause } from '../../call/pause.ts'
import { outcomeUnknown } from '../shared/errors.ts'
import { BACKGROUND_TIME, REAL_TIME } from '../shared/time.ts'
import { LATE, RETRY, type Request, type SqsClient } from './client.ts'
import { refusalOf, SqsRefusal } from './refusal.ts'

const MOST_ENTRIES = 10
const MOST_BYTES: number = 1024 * 1024
/** How many requests of one kind may be on their way for a queue. */
const MOST_REQUESTS = 32
/** How many calls may wait for an answer. */
const MOST_WAITING = 20_000

/** The answer of SQS to a batch. */
interface BatchAnswer<Answer> {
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

interface BatchPorts<Body, Answer> {
  readonly client: SqsClient
  readonly send: (request: {
    readonly QueueUrl: string
    readonly Entries: (Body & { readonly Id: string })[]
  }) => Request<BatchAnswer<Answer>>
  /** Whether a request to this queue does no harm if SQS executes it twice. */
  readonly isRepeatable: (url: string) => boolean
}

interface Entry<Body> {
  readonly body: Body
  /** The size that counts towards the limit of a request. */
  readonly bytes: number
  /**
   * The group of the entry. Entries of one group are stored in the order of their calls. Undefined: the order is of no
   * account.
   */
  readonly group: string | undefined
}

/** The requests of one kind to all queues. */
class SqsBatches<Body extends object, Answer> extends Batcher<Entry<Body>, Answer> {
  constructor(ports: BatchPorts<Body, Answer>) {
    const { calls } = ports.client
    super(BACKGROUND_TIME, {
      mostCalls: MOST_ENTRIES,
      mostBytes: MOST_BYTES,
      concurrency: MOST_REQUESTS,
      flush: 'turn',
      send: (batch) => sendBatch(ports, batch),
      bytesOf: ({ bytes }) => bytes,
      groupOf: ({ group }) => group,
      admit: (_, open) => {
        if (open >= MOST_WAITING)
          throw new TroupeError('OVERLOADED', `${open} calls wait for SQS already: send more slowly`)
        calls.throwIfClosed()
      },
      late: () => new TroupeError('TIMEOUT', LATE),
      unclear,
    })
    calls.closing.addEventListener('abort', () => this.close(calls.closing.reason))
  }
}

/** Sends a batch, and again those of its entries that may succeed later. */
async function sendBatch<Body extends object, Answer>(
  ports: BatchPorts<Body, Answer>,
  batch: Batch<Entry<Body>, Answer>,
): Promise<void> {
  const backoff = new Backoff(RETRY, REAL_TIME.random)
  for (let calls = batch.openCalls(); calls.length > 0; calls = batch.openCalls()) {
    await attempt(ports, batch.name, calls)
    if (calls.some(({ isOver }) => !isOver)) await pause(REAL_TIME, backoff.next())
  }
}

/** Sends the calls once, and ends those that have an answer. */
async function attempt<Body extends object, Answer>(
  ports: BatchPorts<Body, Answer>,
  url: string,
  calls: readonly BatchedCall<Entry<Body>, Answer>[],
): Promise<void> {
  const isRepeatable = ports.isRepeatable(url)
  const wasUnclear = calls.map(({ mayHaveHappened }) => mayHaveHappened)
  const fail = (at: number, refusal: SqsRefusal, isFinal: boolean, isUnclear = false): void => {
    const mayHaveHappened = isUnclear || wasUnclear[at] === true
    if (!isFinal) calls[at]?.noteFailure(refusal, mayHaveHappened)
    // A refusal does not tell whether an earlier request took effect, unless the message is gone.
    else calls[at]?.reject(mayHaveHappened && refusal.code !== 'FENCED' ? unclear(refusal) : refusal)
  }
  for (const call of calls) call.mayHaveHappened = true
  try {
    const Entries = calls.map(({ item }, at) => Object.assign({ Id: `${at}` }, item.body))
    const { Successful = [], Failed = [] } = await ports.client.attempt(
      ports.send({ QueueUrl: url, Entries }),
      undefined,
    )
    for (const success of Successful) calls[Number(success.Id)]?.resolve(success)
    for (const { Id, Code: name = 'Failed', Message: message = '', SenderFault } of Failed) {
      const refusal = refusalOf({ name, message, status: SenderFault === false ? 500 : 400 })
      // End a failed call of a group: a later call of the group may have succeeded, and repeating this one would change
      // their order.
      fail(Number(Id), refusal, !refusal.isPassing || calls[Number(Id)]?.item.group !== undefined)
    }
    if (isRepeatable) return
    for (const call of calls) if (call.mayHaveHappened && !call.isOver) call.reject(unclear('SQS has left it out'))
  } catch (error) {
    if (!(error instanceof SqsRefusal)) throw unclear(error)
    const isFinal = !error.isPassing || (error.isUnclear && !isRepeatable)
    for (const at of calls.keys()) fail(at, error, isFinal, error.isUnclear)
  }
}

function unclear(cause: unknown): TroupeError {
  return outcomeUnknown(
    'SQS did not answer: the call may have taken effect. Repeat the call if a second execution does no harm.',
    cause,
  )
}

type Body<Full> = Omit<Full, 'Id'>

/** The three kinds of requests about messages. */
export interface MessageBatches {
  readonly sending: SqsBatches<Body<SendMessageBatchRequestEntry>, SendMessageBatchResultEntry>
  readonly removing: SqsBatches<Body<DeleteMessageBatchRequestEntry>, DeleteMessageBatchResultEntry>
  readonly hiding: SqsBatches<Body<ChangeMessageVisibilityBatchRequestEntry>, ChangeMessageVisibilityBatchResultEntry>
}

export function messageBatches(client: SqsClient): MessageBatches {
  const isFifo = (url: string): boolean => url.endsWith('.fifo')
  const repeatable = { client, isRepeatable: () => true }
  return {
    sending: new SqsBatches({
      client,
      isRepeatable: isFifo,
      // The driver must abort abandoned requests to a FIFO queue, or they could arrive after later ones.
      send: (request) => (sqs, options, quick) =>
        isFifo(request.QueueUrl) ? sqs.sendMessageBatch(request, options) : quick.sendMessageBatch(request),
    }),
    removing: new SqsBatches({ ...repeatable, send: (request) => (sqs, end) => sqs.deleteMessageBatch(request, end) }),
    hiding: new SqsBatches({
      ...repeatable,
      send: (request) => (sqs, end) => sqs.changeMessageVisibilityBatch(request, end),
    }),
  }
}
