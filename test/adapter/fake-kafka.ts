/**
 * A server on a free port that answers like a Kafka broker. It recognises batches that it has already stored, as Kafka
 * does, and gives the answers that a test asks for.
 */

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { Reader, Writer } from '@platformatic/kafka'
import { readList, readPlaces, writeList, writePlaces } from '../../src/adapter/kafka/protocol/call.ts'
import { readBatches } from '../../src/adapter/kafka/protocol/record-batch.ts'

/** The last batch of a producer, by which the broker recognises a repetition. */
interface Stored {
  readonly epoch: number
  readonly first: number
  readonly count: number
  readonly offset: bigint
}

type Versions = Readonly<Record<number, readonly [least: number, most: number]>>

export const ALL_VERSIONS: Versions = Object.fromEntries(
  [0, 1, 2, 3, 8, 11, 16, 18, 19, 20, 22, 32].map((key) => [key, [0, 0x7fff]]),
)
/** The error code for records that the broker has stored, but too few other brokers. */
const TOO_FEW_REPLICAS = 20
const UNKNOWN_TOPIC = 3

export class FakeKafka {
  /** The values of the records that the broker has stored. */
  readonly values: string[] = []
  /** The batches that the broker has stored: topic, epoch and number of the first record. */
  readonly batches: (readonly [topic: string, epoch: number, first: number])[] = []
  /** The error codes of the next answers about topics and of those to new records; 0 once they are used up. */
  readonly topicErrors: number[] = []
  readonly recordErrors: number[] = []
  /** The number of partitions of each topic. */
  partitions = 1
  /** The answer to the question about the versions of requests. */
  versions: Buffer = versionsAnswer(ALL_VERSIONS).buffer
  /** How many answers still describe a topic after its deletion. A broker learns of it later than the controller. */
  lag = 0
  /** Whether another program creates each deleted topic again at once. */
  recreates = false
  /** How many answers have named the id of a topic. */
  identified = 0
  /** How many questions about the settings of a topic have found no topic. */
  unknownSettings = 0
  /** The deleted topics, with the number of answers that still describe them. */
  readonly #deleted = new Map<string, number>()
  #topicId = 1
  readonly #producers = new Map<string, Stored>()
  readonly #sockets = new Set<Socket>()
  readonly #server: Server = createServer((socket) => void this.#serve(socket))

  static async start(): Promise<FakeKafka> {
    const broker = new FakeKafka()
    broker.#server.listen(0, '127.0.0.1')
    await once(broker.#server, 'listening')
    return broker
  }

  get #port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get address(): string {
    return `127.0.0.1:${this.#port}`
  }

  deleteTopic(topic: string): void {
    this.values.length = 0
    if (this.recreates) this.#topicId += 1
    else this.#deleted.set(topic, this.lag)
  }

  end(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }

  async #serve(socket: Socket): Promise<void> {
    this.#sockets.add(socket.on('error', () => {}))
    for await (const frame of framesOf(socket)) {
      const request = Reader.from(frame)
      const [key, version] = [request.readInt16(), request.readInt16()]
      const out = Writer.create().appendInt32(request.readInt32())
      request.readString(false)
      if (key === 3 && version === 10) this.#identify(request, out)
      else this.#answer(key, request, out)
      socket.write(out.prependLength().buffer)
    }
  }

  #answer(key: number, request: Reader, out: Writer): void {
    if (key === 18) out.append(this.versions)
    else if (key === 3) this.#describe(request, out)
    else if (key === 16)
      out
        .appendTaggedFields()
        .appendInt32(0)
        .appendInt16(0)
        .appendArray([], () => {})
        .appendTaggedFields()
    else if (key === 19) this.#create(request.skip(4).readString(false), out)
    else if (key === 20) this.#delete(request.skip(4).readString(false), out)
    else if (key === 22)
      out.appendTaggedFields().appendInt32(0).appendInt16(0).appendInt64(7n).appendInt16(0).appendTaggedFields()
    else if (key === 32) this.#settings(request, out)
    else if (key === 0) this.#store(request, out)
    else throw new Error(`the fake broker does not know request ${key}`)
  }

  #create(topic: string, out: Writer): void {
    this.#deleted.delete(topic)
    out.appendInt32(0).appendInt32(1).appendString(topic, false).appendInt16(0).appendString(null, false)
  }

  #delete(topic: string, out: Writer): void {
    this.deleteTopic(topic)
    out.appendInt32(0).appendInt32(1).appendString(topic, false).appendInt16(0)
  }

  /** Returns the error code of the next answer that describes a topic. */
  #errorOf(topic: string): number {
    const left = this.#deleted.get(topic)
    if (left === 0) return UNKNOWN_TOPIC
    if (left !== undefined) this.#deleted.set(topic, left - 1)
    return this.topicErrors.shift() ?? 0
  }

  #identify(request: Reader, out: Writer): void {
    const topic = request.skip(18).readString()
    this.identified += 1
    out
      .appendTaggedFields()
      .appendInt32(0)
      .appendArray([], () => {})
      .appendString('fake')
      .appendInt32(1)
    out.appendArray([topic], () => {
      out.appendInt16(this.#errorOf(topic)).appendString(topic).append(Buffer.alloc(16, this.#topicId))
      out
        .appendBoolean(false)
        .appendArray([], () => {})
        .appendInt32(0)
    })
    out.appendInt32(0).appendTaggedFields()
  }

  #describe(request: Reader, out: Writer): void {
    const topics = readList(request, () => request.readString(false))
    out.appendInt32(0).appendInt32(1).appendInt32(1).appendString('127.0.0.1', false).appendInt32(this.#port)
    out.appendString(null, false).appendString('fake', false).appendInt32(1)
    writeList(out, topics, (topic) => {
      const error = this.#errorOf(topic)
      out.appendInt16(error).appendString(topic, false).appendBoolean(false)
      const partitions = Array.from({ length: error === 0 ? this.partitions : 0 }, (_, partition) => partition)
      writeList(out, partitions, (partition) => {
        out.appendInt16(0).appendInt32(partition).appendInt32(1).appendInt32(0)
        for (const brokers of [[1], [1], []]) writeList(out, brokers, (broker) => out.appendInt32(broker))
      })
    })
  }

  #settings(request: Reader, out: Writer): void {
    const names = readList(request, () => {
      const name = request.skip(1).readString(false)
      readList(request, () => request.readString(false))
      return name
    })
    writeList(out.appendInt32(0), names, (name) => {
      const isUnknown = this.#deleted.get(name) === 0
      if (isUnknown) this.unknownSettings += 1
      out.appendInt16(isUnknown ? UNKNOWN_TOPIC : 0)
      out.appendString(null, false).appendInt8(2).appendString(name, false).appendInt32(0)
    })
  }

  #store(request: Reader, out: Writer): void {
    const batches = readPlaces(request.skip(8), (place) => ({ ...place, bytes: request.readBytes(false) }))
    writePlaces(out, batches, ({ topic, partition, bytes }) => {
      const error = this.recordErrors.shift() ?? 0
      const isStored = error === 0 || error === TOO_FEW_REPLICAS
      out.appendInt16(error).appendInt64(isStored ? this.#offsetOf(topic, partition, bytes) : -1n)
      out.appendInt64(-1n).appendInt64(0n)
    })
    out.appendInt32(0)
  }

  /** Stores a batch, unless its producer has sent it before. Returns the offset of its first record. */
  #offsetOf(topic: string, partition: number, bytes: Buffer): bigint {
    // The broker acknowledges records of a deleted topic until it learns of the deletion.
    if (this.#deleted.has(topic)) return 0n
    const producer = `${topic} ${partition} ${bytes.readBigInt64BE(43)}`
    const [epoch, first, count] = [bytes.readInt16BE(51), bytes.readInt32BE(53), bytes.readInt32BE(57)]
    const last = this.#producers.get(producer)
    if (last?.epoch === epoch && last.first === first && last.count === count) return last.offset
    const offset = BigInt(this.values.length)
    this.#producers.set(producer, { epoch, first, count, offset })
    this.batches.push([topic, epoch, first])
    for (const { value } of readBatches({ bytes, aborted: [] }, 0n).records) this.values.push(value?.toString() ?? '')
    return offset
  }
}

/** Returns the answer of a broker that has these versions of requests. */
export function versionsAnswer(versions: Versions): Writer {
  const out = Writer.create().appendInt16(0)
  out.appendArray(Object.entries(versions), (_, [key, [least, most]]) =>
    out.appendInt16(Number(key)).appendInt16(least).appendInt16(most),
  )
  return out.appendInt32(0).appendTaggedFields()
}

/** Yields the messages of a connection without their lengths, until it ends or breaks. */
export async function* framesOf(socket: Socket): AsyncGenerator<Buffer, undefined> {
  let bytes = Buffer.alloc(0)
  try {
    for await (const part of socket) {
      bytes = Buffer.concat([bytes, part])
      while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
        const end = 4 + bytes.readInt32BE(0)
        yield bytes.subarray(4, end)
        bytes = bytes.subarray(end)
      }
    }
  } catch {
    // A client may break its connection at any time.
  }
}
