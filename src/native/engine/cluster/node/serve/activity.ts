/** Counts the calls of the programs at this node, so that people can find busy keys and pointless repetitions. */

import { ByteReader, unlessMalformed } from '../../../../../base/binary/bytes.ts'
import type { Clock, Millis } from '../../../../../base/time.ts'
import type { BusyKey, NodeFacts } from '../../../../../telemetry/node/facts.ts'
import { commandsOfBundle } from '../../../../format/command/bundle.ts'
import { COMMAND, COMMAND_HEAD_BYTES, QUERY } from '../../../../format/command/command.ts'
import { hasLifetime } from '../../../../format/command/key.ts'
import { countMessages, QUEUE_COMMAND } from '../../../../format/command/queue.ts'
import { forEachBody } from '../../../../format/command/transaction.ts'
import { readCommitRequest } from '../../../../format/wire/commit.ts'
import { isCommand } from '../../../../format/wire/delivery.ts'
import { readGets } from '../../../../format/wire/gets.ts'
import { OPERATION, type Request } from '../../../../format/wire/request.ts'

/** How many keys one sample counts by name. Later ones count only in the sum. */
const MOST_KEYS = 10_000
const SHOWN_KEYS = 5
/** How long it is remembered that dead letters were sent back. */
const MEMORY_MS: Millis = 600_000
/** The pause that separates two calls. Commands with shorter pauses belong to one call. */
const ROUND_MS: Millis = 500
const MOST_PLACES = 10_000
const MOST_ROUNDS = 100
/** The size of the condition before the name of the map: `[flag u8, revision u53]`. */
const CONDITION_BYTES = 9

interface Sample {
  readonly keys: Map<string, number>
  readonly shards: Map<number, number>
  calls: number
}

export class Activity {
  readonly #clock: Clock
  readonly #samples = new Set<Sample>()
  /** The times at which dead letters were sent back, by queue and shard. */
  readonly #redrives = new Map<string, Millis[]>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Called for each request of a program. Without a sample it costs two comparisons. */
  note(request: Request): void {
    const kind = request.bytes[0]
    const isRedrive = kind === QUEUE_COMMAND.redrive || kind === QUEUE_COMMAND.revive
    if (isRedrive && request.operation === OPERATION.command) this.#noteRedrive(request)
    if (this.#samples.size > 0) this.#count(request)
  }

  /** Counts the calls of each key and shard from now on. The result ends the sample. */
  sample(): () => Pick<NodeFacts, 'busyKeys' | 'shardRates'> {
    const began = this.#clock.now()
    const sample: Sample = { keys: new Map(), shards: new Map(), calls: 0 }
    this.#samples.add(sample)
    return () => {
      this.#samples.delete(sample)
      const busiest = [...sample.keys].sort(([, one], [, other]) => other - one).slice(0, SHOWN_KEYS)
      const busyKeys = busiest.map(([place, calls]): BusyKey => {
        const [kind, name = '', ...key] = place.split('\0')
        return { kind: kind === 'map' ? 'map' : 'queue', name, key: key.join('\0'), calls, allCalls: sample.calls }
      })
      const seconds = Math.max(1, this.#clock.now() - began) / 1000
      const rates = Array.from(sample.shards, ([shard, calls]) => [shard, calls / seconds] as const)
      return { busyKeys, shardRates: Object.fromEntries(rates) }
    }
  }

  /**
   * Returns how often the dead letters of each queue were sent back in the last ten minutes. A single call sends a
   * command to each shard, so the shard with the most commands counts.
   */
  get redrives(): Readonly<Record<string, number>> {
    const since = this.#clock.now() - MEMORY_MS
    const counts: Record<string, number> = {}
    for (const [place, times] of this.#redrives) {
      const recent = times.filter((time) => time > since)
      if (recent.length === 0) this.#redrives.delete(place)
      else this.#redrives.set(place, recent)
      const queue = place.slice(place.indexOf(' ') + 1)
      if (recent.length > 0) counts[queue] = Math.max(recent.length, counts[queue] ?? 0)
    }
    return counts
  }

  #noteRedrive({ bytes, shard }: Request): void {
    const [queue] = readTexts(bytes, COMMAND_HEAD_BYTES, 1) ?? []
    if (queue === undefined) return
    const place = `${shard} ${queue}`
    const now = this.#clock.now()
    const times = this.#redrives.get(place) ?? []
    // Count commands that closely follow each other as one call, because a call for many dead letters needs many
    // commands.
    if (now - (times.at(-1) ?? Number.NEGATIVE_INFINITY) < ROUND_MS) {
      times[times.length - 1] = now
      return
    }
    if (this.#redrives.size < MOST_PLACES || times.length > 0)
      this.#redrives.set(place, [...times, now].slice(-MOST_ROUNDS))
  }

  /** Counts each part of a transaction or bundle as a call, because a driver sends several calls as one command. */
  #count({ operation, bytes, shard }: Omit<Request, 'id'>): void {
    const isQuery = operation === OPERATION.query || operation === OPERATION.markedQuery
    if (isQuery && bytes[0] === QUERY.get) this.#countAt(shard, placeAt('map', bytes, 1), 1)
    if (operation === OPERATION.gets)
      for (const query of readGets(bytes)) this.#countAt(shard, placeAt('map', query, 1), 1)
    if (operation === OPERATION.commit) {
      const { participants, command } = readCommitRequest(bytes)
      for (const part of [...participants, { shard, prepare: command }])
        this.#count({ operation: OPERATION.command, shard: part.shard, bytes: part.prepare })
    }
    if (!isCommand(operation)) return
    if (bytes[0] === COMMAND.bundle) {
      for (const part of read(bytes, 0, () => commandsOfBundle(bytes)) ?? [])
        this.#countAt(shard, placeOfCommand(part[0], part, COMMAND_HEAD_BYTES), 1)
      return
    }
    const calls = bytes[0] === QUEUE_COMMAND.sendAll ? (read(bytes, COMMAND_HEAD_BYTES, countMessages) ?? 0) : 1
    forEachBody(bytes, (kind, at) => this.#countAt(shard, placeOfCommand(kind, bytes, at), calls))
  }

  #countAt(shard: number, place: string | undefined, calls: number): void {
    if (place === undefined) return
    for (const sample of this.#samples) {
      sample.calls += calls
      const ofShard = sample.shards.get(shard) ?? 0
      if (ofShard > 0 || sample.shards.size < MOST_PLACES) sample.shards.set(shard, ofShard + calls)
      const ofKey = sample.keys.get(place) ?? 0
      if (ofKey > 0 || sample.keys.size < MOST_KEYS) sample.keys.set(place, ofKey + calls)
    }
  }
}

/** Returns the kind, name and key of a command that concerns one key. */
function placeOfCommand(kind: number | undefined, bytes: Uint8Array, at: number): string | undefined {
  if (kind === COMMAND.set || kind === COMMAND.delete || hasLifetime(kind ?? 0))
    return placeAt('map', bytes, at + CONDITION_BYTES)
  return kind === QUEUE_COMMAND.send || kind === QUEUE_COMMAND.sendAll ? placeAt('queue', bytes, at) : undefined
}

function placeAt(kind: BusyKey['kind'], bytes: Uint8Array, at: number): string | undefined {
  const texts = readTexts(bytes, at, 2)
  return texts === undefined ? undefined : [kind, ...texts].join('\0')
}

function readTexts(bytes: Uint8Array, at: number, count: number): readonly string[] | undefined {
  return read(bytes, at, (reader) => Array.from({ length: count }, () => reader.text()))
}

/** Reads a part of a command. Undefined if the command is malformed, which the state machine will tell the program. */
function read<Part>(bytes: Uint8Array, at: number, readPart: (reader: ByteReader) => Part): Part | undefined {
  return unlessMalformed(() => readPart(new ByteReader(bytes, at)))
}
