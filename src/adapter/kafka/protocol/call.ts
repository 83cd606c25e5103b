/**
 * Defines a request of Kafka's protocol. The client `@platformatic/kafka` writes it and reads its answer.
 * docs/decisions/0035-the-driver-for-kafka-uses-the-requests-of-a-client.md names the exceptions.
 */

import {
  type Callback,
  type Connection,
  createAPI,
  protocolAPIsById,
  type Reader,
  ResponseError,
  type Writer,
} from '@platformatic/kafka'
import { malformed } from '../../../base/binary/bytes.ts'
import type { Millis } from '../../../base/time.ts'
import { ForwardReader } from './forward-reader.ts'
import { KafkaRefusal } from './refusal.ts'

/** The number of a request, and the version of its format. */
export interface Format {
  readonly key: number
  readonly version: number
}

export interface Call<Answer> extends Format {
  readonly name: string
  /** How much longer than usual the broker may take, because it waits for something. */
  readonly waitMs: Millis
  /** The same request for brokers that lack this version. */
  readonly older?: Call<Answer>
  readonly send: (connection: Connection, reply: Reply<Answer>) => void
}

export interface Reply<Answer> {
  /** @param throttleMs how long the broker does not read the next request, because this client has used up its quota */
  answer(answer: Answer, throttleMs: Millis): void
  /** Called with a {@link KafkaRefusal} if the answer is an error. */
  fail(error: unknown): void
}

/** One version of a request, as the client provides it. */
export type Request<Given extends unknown[], Response> = Format &
  ((connection: Connection, ...given: [...Given, Callback<Response>]) => void)

/** @param read gets the response even if it has error codes, because other partitions may have succeeded */
export function callOf<Given extends unknown[], Response extends object, Answer>(
  request: Request<Given, Response> & {
    readonly async?: (connection: Connection, ...given: Given) => Promise<Response>
  },
  given: NoInfer<Given>,
  read: (response: Response) => Answer,
  waitMs: Millis = 0,
): Call<Answer> {
  const { key, version } = request
  const send = (connection: Connection, reply: Reply<Answer>): void =>
    request(readingForward(connection), ...given, (error, result) => {
      try {
        const response = (error ? responseIn(error) : result) as Response & { readonly throttleTimeMs?: Millis }
        reply.answer(read(response), response.throttleTimeMs ?? 0)
      } catch (failure) {
        reply.fail(Object(failure).code === 'OUT_OF_BOUNDS' ? malformed('a message of Kafka ends too early') : failure)
      }
    })
  return { name: protocolAPIsById[key] ?? `${key}`, key, version, waitMs, send }
}

/** The requests of the client use only this method of a connection. */
function readingForward(connection: Connection): Connection {
  const send: Connection['send'] = (...[key, version, write, parse, ...rest]) => {
    const forward: typeof parse = (id, _key, _version, from) => parse(id, key, version, new ForwardReader(from.buffer))
    connection.send(key, version, write, forward, ...rest)
  }
  return { send } as Connection
}

function responseIn(error: Error): unknown {
  if (error instanceof ResponseError) return error.response
  // The client fails in this way on an error code that is newer than itself.
  if (error instanceof TypeError) throw new KafkaRefusal(-1, 'the answer has an unknown error code')
  throw error
}

/** Defines a request that the driver writes or reads itself. Its version must have no tagged fields. */
export function plainRequest<Given extends unknown[], Response>(
  { key, version }: Format,
  write: (...given: Given) => Writer,
  read: (from: Reader) => Response,
): Request<Given, Response> {
  return createAPI<Given, Response>(key, version, write, (_id, _key, _version, from) => read(from), false, false)
}

export function writeList<Item>(out: Writer, items: Item[] | null, write: (item: Item) => void): Writer {
  return out.appendArray(items, (_, item) => write(item), false, false)
}

export function readList<Item>(from: Reader, read: () => Item): Item[] {
  return from.readArray(read, false, false)
}

/** A partition of a topic, under the topic's name in Kafka. */
export interface Place {
  readonly topic: string
  readonly partition: number
}

export function isSamePlace(one: Place, other: Place): boolean {
  return one.partition === other.partition && one.topic === other.topic
}

/** Translates the data of each partition. Kafka's messages have partitions in a list for each topic. */
export function byTopic<Item extends Place, Part>(
  places: readonly Item[],
  partOf: (item: Item) => Part,
): { name: string; partitions: Part[] }[] {
  const topics = new Map<string, { name: string; partitions: Part[] }>()
  for (const place of places)
    topics.getOrInsert(place.topic, { name: place.topic, partitions: [] }).partitions.push(partOf(place))
  return [...topics.values()]
}

/** Reverses `byTopic`. */
export function byPlace<Part extends { readonly partitionIndex: number }, Item>(
  topics: readonly { readonly name: string; readonly partitions: readonly Part[] }[],
  itemOf: (place: Place, part: Part) => Item,
): Item[] {
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.map((part) => itemOf({ topic, partition: part.partitionIndex }, part)),
  )
}

/** Writes data for each partition, in a format without tagged fields. */
export function writePlaces<Item extends Place>(
  out: Writer,
  places: readonly Item[],
  write: (item: Item) => void,
): Writer {
  const topics = byTopic(places, (place) => place)
  return writeList(out, topics, ({ name, partitions }) => {
    writeList(out.appendString(name, false), partitions, (item) => {
      out.appendInt32(item.partition)
      write(item)
    })
  })
}

export function readPlaces<Item>(from: Reader, read: (place: Place) => Item): Item[] {
  const items = readList(from, () => {
    const topic = from.readString(false)
    return readList(from, () => read({ topic, partition: from.readInt32() }))
  })
  return items.flat()
}
