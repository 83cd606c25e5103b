/**
 * A server on a free port that answers like a Kafka broker. It recognises batches that it has already stored, as Kafka
 * does, and gives the answers that a test asks for.
 */

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { KafkaReader, KafkaWriter } from '../../src/adapter/kafka/protocol/bytes.ts'
import { readPlaces, writePlaces } from '../../src/adapter/kafka/protocol/call.ts'
import { readBatches } from '../../src/adapter/kafka/protocol/record-batch.ts'

/** The last batch of a producer, by which the broker recognises a repetition. */
interface Stored {
  readonly epoch: number
  readonly first: number
  readonly count: number
  readonly offset: bigint
}

const NEWEST = 0x7fff
/** The error code for records that the broker has stored, but too few other brokers. */
const TOO_FEW_REPLICAS = 20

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
  readonly #producers = new Map<string, Stored>()
  readonly #sockets = new Set<Socket>()
  readonly #server: Server = createServer((socket) => this.#serve(socket))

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

  end(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }

  #serve(socket: Socket): void {
    this.#sockets.add(socket)
    let bytes = Buffer.alloc(0)
    socket.on('error', () => {})
    socket.on('data', (part) => {
      bytes = Buffer.concat([bytes, part])
      while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
        const end = 4 + bytes.readInt32BE(0)
        const request = new KafkaReader(bytes.subarray(4, end))
        bytes = bytes.subarray(end)
        const [key] = [request.int16(), request.int16()]
        const out = new KafkaWriter().int32(0).int32(request.int32())
        request.text()
        this.#answer(key, request, out)
        out.setInt32(0, out.length - 4)
        socket.write(Buffer.from(out.since(0)))
      }
    })
  }

  #answer(key: number, request: KafkaReader, out: KafkaWriter): void {
    if (key === 18) out.int16(0).list([0, 1, 2, 3, 8, 11, 22, 32], (each) => out.int16(each).int16(0).int16(NEWEST))
    else if (key === 3) this.#describe(request, out)
    else if (key === 22) out.int32(0).int16(0).int64(7n).int16(0)
    else if (key === 32) this.#settings(request, out)
    else if (key === 0) this.#store(request, out)
    else throw new Error(`the fake broker does not know request ${key}`)
  }

  #describe(request: KafkaReader, out: KafkaWriter): void {
    const topics = request.list(() => request.text())
    out.int32(0).int32(1).int32(1).text('127.0.0.1').int32(this.#port).text(undefined).text('fake').int32(1)
    out.list(topics, (topic) => {
      const error = this.topicErrors.shift() ?? 0
      out.int16(error).text(topic).flag(false)
      const partitions = Array.from({ length: error === 0 ? this.partitions : 0 }, (_, partition) => partition)
      out.list(partitions, (partition) => {
        out.int16(0).int32(partition).int32(1)
        for (const brokers of [[1], [1]]) out.list(brokers, (broker) => out.int32(broker))
      })
    })
  }

  #settings(request: KafkaReader, out: KafkaWriter): void {
    const names = request.list(() => {
      request.int8()
      const name = request.text()
      request.list(() => request.text())
      return name
    })
    out.int32(0).list(names, (name) => out.int16(0).text(undefined).int8(2).text(name).int32(0))
  }

  #store(request: KafkaReader, out: KafkaWriter): void {
    request.text()
    request.int16()
    request.int32()
    const batches = readPlaces(request, (place) => ({ ...place, bytes: request.blob() }))
    writePlaces(out, batches, ({ topic, partition, bytes }) => {
      const error = this.recordErrors.shift() ?? 0
      const isStored = error === 0 || error === TOO_FEW_REPLICAS
      out.int16(error).int64(isStored ? this.#offsetOf(topic, partition, bytes) : -1n)
      out.int64(-1n).int64(0n)
    })
    out.int32(0)
  }

  /** Stores a batch, unless its producer has sent it before. Returns the offset of its first record. */
  #offsetOf(topic: string, partition: number, bytes: Buffer): bigint {
    const producer = `${topic} ${partition} ${bytes.readBigInt64BE(43)}`
    const [epoch, first, count] = [bytes.readInt16BE(51), bytes.readInt32BE(53), bytes.readInt32BE(57)]
    const last = this.#producers.get(producer)
    if (last?.epoch === epoch && last.first === first && last.count === count) return last.offset
    const offset = BigInt(this.values.length)
    this.#producers.set(producer, { epoch, first, count, offset })
    this.batches.push([topic, epoch, first])
    for (const { value } of readBatches({ bytes, aborted: [] }, 0n, {}).records)
      this.values.push(value?.toString() ?? '')
    return offset
  }
}
