/** Provides the facet of queues in SQS. */

import type {
  ChangeMessageVisibilityBatchRequestEntry,
  ChangeMessageVisibilityBatchResultEntry,
  DeleteMessageBatchRequestEntry,
  DeleteMessageBatchResultEntry,
  Message,
  SendMessageBatchRequestEntry,
  SendMessageBatchResultEntry,
} from '@aws-sdk/client-sqs'
import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import type {
  CallOptions,
  ConsumeOptions,
  DeathReason,
  Delivery,
  NamedQueue,
  OutgoingMessage,
  Queues,
  Receipt,
  Sent,
} from '../../contract/contract.ts'
import { Backlog } from '../shared/backlog.ts'
import { Consumers } from '../shared/queue/consumers.ts'
import { Members } from '../shared/queue/members.ts'
import type { JsonValues } from '../shared/value/json-value.ts'
import { Requests } from './batches.ts'
import type { QueueBook, SqsQueue } from './catalog.ts'
import type { SqsClient } from './client.ts'
import type { MessageCalls } from './held-message.ts'
import { encodeMessage } from './message-format.ts'
import { Receiver } from './receiver.ts'
import { isGone } from './refusal.ts'

const LONGEST_DELAY_MS: Millis = 15 * 60_000
/** The guarantees of a sent message: SQS stores it in several data centres before it answers. */
const RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'disk' }

type Body<Entry> = Omit<Entry, 'Id'>
type Stored = SendMessageBatchResultEntry

export interface SqsQueuesPorts {
  readonly client: SqsClient
  readonly book: QueueBook
  readonly json: JsonValues
  /** Whether messages are sent as plain JSON. */
  readonly sendsJson: boolean
  readonly waitMs: Millis
}

export class SqsQueues implements Queues {
  readonly #ports: SqsQueuesPorts
  readonly #consumers = new Consumers()
  readonly members: Members = new Members()
  /** The messages that SQS has not confirmed yet. */
  readonly #backlog = new Backlog('SQS')
  /** The receivers of queues that have consumers or open requests. */
  readonly #receivers = new Map<string, Receiver>()
  /** The number of messages that wait for the address of their queue. */
  #searching = 0
  readonly #sending: Requests<Body<SendMessageBatchRequestEntry>, Stored>
  readonly #removing: Requests<Body<DeleteMessageBatchRequestEntry>, DeleteMessageBatchResultEntry>
  readonly #hiding: Requests<Body<ChangeMessageVisibilityBatchRequestEntry>, ChangeMessageVisibilityBatchResultEntry>

  constructor(ports: SqsQueuesPorts) {
    const { client } = ports
    this.#ports = ports
    this.#sending = new Requests({
      client,
      isRepeatable: isFifo,
      // The driver must abort abandoned requests to a FIFO queue, or they could arrive after later ones.
      send: (request) => (sqs, options, quick) =>
        isFifo(request.QueueUrl) ? sqs.sendMessageBatch(request, options) : quick.sendMessageBatch(request),
    })
    this.#removing = new Requests({
      client,
      isRepeatable: () => true,
      send: (request) => (sqs, options) => sqs.deleteMessageBatch(request, options),
    })
    this.#hiding = new Requests({
      client,
      isRepeatable: () => true,
      send: (request) => (sqs, options) => sqs.changeMessageVisibilityBatch(request, options),
    })
  }

  async send(queue: NamedQueue, message: OutgoingMessage, options: CallOptions): Promise<Sent> {
    const { book } = this.#ports
    const end = performance.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    // Earlier messages that still wait for the queue's address must not be overtaken.
    const found = this.#searching === 0 ? book.learn(queue).queue : undefined
    this.#backlog.add(message.payload)
    try {
      return sentOf(await (found ? this.#send(found, message, options) : this.#findAndSend(queue, message, options)))
    } catch (error) {
      if (!isGone(error)) throw error
      book.forget(queue.name)
      const left = { ...options, timeout: Math.max(0, end - performance.now()) }
      return sentOf(await this.#findAndSend(queue, message, left))
    } finally {
      this.#backlog.remove(message.payload)
    }
  }

  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivery> {
    return this.#consumers.consume(options, async (feed) => {
      this.#ports.book.learn(queue)
      this.members.add(queue.name, options, feed)
      await this.#receiverOf(queue.name).feed(feed)
    })
  }

  /** Ends all consumers. Resolves when all messages of this program are back at SQS, or when that has failed. */
  async close(): Promise<void> {
    await this.#consumers.close()
    await Promise.all(Array.from(this.#receivers.values(), (receiver) => receiver.end()))
  }

  #findAndSend(queue: NamedQueue, message: OutgoingMessage, options: CallOptions): Promise<Stored> {
    const { client, book } = this.#ports
    return client.run(options, async (signal) => {
      let found: SqsQueue
      this.#searching++
      try {
        found = await book.find(queue, signal)
      } finally {
        this.#searching--
      }
      return this.#send(found, message, { signal, timeout: Number.POSITIVE_INFINITY })
    })
  }

  #send(queue: SqsQueue, message: OutgoingMessage, options: CallOptions): Promise<Stored> {
    const { json, sendsJson } = this.#ports
    const seconds = delayOf(queue, message.delay)
    const { body, bytes } = encodeMessage(message, queue.isFifo, sendsJson ? json : undefined)
    const entry = {
      body: seconds === 0 ? body : { ...body, DelaySeconds: seconds },
      bytes,
      group: body.MessageGroupId,
    }
    return this.#sending.add(queue.url, entry, options)
  }

  #receiverOf(name: string): Receiver {
    const { client, book, waitMs } = this.#ports
    const known = this.#receivers.get(name)
    if (known !== undefined) return known
    const receiver: Receiver = new Receiver({
      client,
      waitMs,
      find: (ending) => client.run({ signal: ending }, (signal) => book.find({ name }, signal)),
      forget: () => book.forget(name),
      callsOf: (found) => this.#callsOf(found, () => receiver.schedule()),
      unused: () => {
        if (this.#receivers.get(name) === receiver) this.#receivers.delete(name)
      },
    })
    this.#receivers.set(name, receiver)
    return receiver
  }

  #callsOf(queue: SqsQueue, changed: () => void): MessageCalls {
    const single = { bytes: 0, group: undefined }
    return {
      json: this.#ports.json,
      changed,
      remove: async (ReceiptHandle, options) => {
        await this.#removing.add(queue.url, { ...single, body: { ReceiptHandle } }, options)
      },
      hide: async (ReceiptHandle, VisibilityTimeout, options) => {
        await this.#hiding.add(queue.url, { ...single, body: { ReceiptHandle, VisibilityTimeout } }, options)
      },
      bury: (message, reason, options) => this.#bury(queue, message, reason, options),
    }
  }

  async #bury(queue: SqsQueue, message: Message, reason: DeathReason, options: CallOptions): Promise<void> {
    const { MessageId = '', Body = '', MessageAttributes = {}, Attributes = {} } = message
    const death = { 'troupe-death': { DataType: 'String', StringValue: reason } }
    const isFull = Object.keys(MessageAttributes).length >= MOST_ATTRIBUTES
    const body = {
      MessageBody: Body,
      MessageAttributes: isFull ? MessageAttributes : { ...MessageAttributes, ...death },
      ...(queue.isFifo && { MessageGroupId: Attributes.MessageGroupId, MessageDeduplicationId: MessageId }),
    }
    // Count the length of the JSON, which is never less than what SQS counts.
    const entry = { body, bytes: Buffer.byteLength(JSON.stringify(body)), group: undefined }
    await this.#sending.add(queue.deadUrl, entry, options)
  }
}

const MOST_ATTRIBUTES = 10

function isFifo(url: string): boolean {
  return url.endsWith('.fifo')
}

function sentOf({ MessageId = '' }: Stored): Sent {
  return { id: MessageId, isDuplicate: false, receipt: RECEIPT }
}

function delayOf(queue: SqsQueue, delay: OutgoingMessage['delay']): number {
  const wait = Math.max(0, typeof delay === 'number' ? delay : delay.at - Date.now())
  if (wait === 0) return 0
  if (queue.isFifo) {
    throw new TroupeError(
      'UNSUPPORTED',
      `SQS cannot delay messages of a queue with \`order: 'key'\`: define '${queue.name}' with \`order: 'none'\`, or send without \`delay\` and \`at\``,
      { details: { driver: 'sqs', feature: 'queues.delay' } },
    )
  }
  if (wait <= LONGEST_DELAY_MS) return Math.ceil(wait / 1000)
  throw badArgument('delay', `at most ${LONGEST_DELAY_MS} (15 minutes) in SQS`, wait)
}
