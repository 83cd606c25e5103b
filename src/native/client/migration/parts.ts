/** Encodes the items of a migration as parts of the command `load`. */

import { badArgument } from '../../../base/argument.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { type Headers, writeHeaders } from '../../../base/binary/headers.ts'
import type { WallMillis } from '../../../base/time.ts'
import type {
  EndOfChild,
  MovedHold,
  MovedItem,
  MovedKey,
  MovedMessage,
  MovedWindow,
} from '../../../contract/contract.ts'
import { NEVER } from '../../format/command/batch.ts'
import { writeOutcome } from '../../format/command/child-loss.ts'
import { COMMAND, encodeDelete } from '../../format/command/command.ts'
import { encodeWrite, kindOfWrite, lifetimeOf } from '../../format/command/key.ts'
import { encodeAcquire, encodeGrant, LEASE_COMMAND } from '../../format/command/lease.ts'
import { HIGHEST_FLOOR, LOAD_PART } from '../../format/command/migration.ts'
import { writeMessageState } from '../../format/command/moved-message.ts'
import { type ChildName, DEATHS, encodeBody } from '../../format/command/queue.ts'
import { encodeScheduleStatuses } from '../../format/command/schedule.ts'
import { encodeCommit, encodeGroupDelete, encodeGroupKeep, MEMBERS, TOPIC_COMMAND } from '../../format/command/topic.ts'
import type { Part } from '../../format/command/transaction.ts'
import { keyIn } from '../map/hash-ranges.ts'
import type { LargeName } from '../queue/large.ts'
import { definitionOf } from '../queue/schedule.ts'

export type ItemOf<Type extends MovedItem['type']> = Extract<MovedItem, { readonly type: Type }>

/** How a message belongs to flows, and where its payload is. */
export interface Links {
  readonly headers: Headers
  /** The name by which its children know the flow; `''` for other messages. */
  readonly flow: string
  /** The parents beside the one in the headers. */
  readonly parents: readonly string[]
  readonly large?: LargeName
}

const NOTHING = new Uint8Array(0)

/** A part whose body is only a name. */
export function namePart(kind: number, name: string): Part {
  return { kind, encode: (writer) => writer.text(name) }
}

export function floorPart(revision: bigint): Part {
  const number = counted('a revision', revision)
  return { kind: LOAD_PART.floor, encode: (writer) => writer.u53(number) }
}

export function keyPart(item: MovedKey): Part {
  const { map, value, ttl } = item
  const key = keyIn(item.map, item.key)
  if (value === undefined) return { kind: COMMAND.delete, encode: (writer) => encodeDelete(writer, { map, key }) }
  const write = { map, key, value, lifetime: ttl === undefined ? 0 : lifetimeOf({ ttl }) }
  return { kind: kindOfWrite(write), encode: (writer) => encodeWrite(writer, write) }
}

export function messagePart(message: MovedMessage, { headers, flow, parents, large }: Links): Part {
  const { key, priority, attempts, death, expiresAt } = message
  const encode = (writer: ByteWriter): void => {
    writer.text(message.queue)
    writeMessageState(writer, {
      id: 0,
      key,
      priority,
      time: micros(message.sentAt),
      due: micros(message.dueAt),
      expires: expiresAt === undefined ? NEVER : micros(expiresAt),
      attempts,
      blocksKey: message.blocksKey ?? attempts > 0,
      isSuccessor: message.isSuccessor,
      deduplication: message.deduplication ?? '',
      death: death === undefined ? 0 : DEATHS.indexOf(death.reason) + 1,
      died: death === undefined ? 0 : micros(death.at),
      firstError: message.firstError,
      lastError: message.lastError,
      progress: message.progress,
      flow,
      children: message.flow?.ends.length ?? 0,
      parents,
      upload: large?.upload ?? 0,
      bytes: large?.bytes ?? 0,
    })
    encodeBody(writer, { headers, payload: large === undefined ? message.payload : NOTHING })
  }
  return { kind: LOAD_PART.message, encode }
}

/** A dead child has another id in this engine, which is not known yet. So its end names no message. */
export function childEndPart({ queue, flow, child }: ChildName, end: EndOfChild): Part {
  const dead = end.state === 'dead' ? end : undefined
  const loss = { shard: 0, id: 0, queue: dead?.queue ?? queue, death: dead?.death, error: dead?.lastError ?? NOTHING }
  const encode = (writer: ByteWriter): void => {
    writer.text(queue)
    writer.text(flow)
    writer.u16(child)
    writeOutcome(writer, end.state === 'done' ? end.result : loss)
  }
  return { kind: LOAD_PART.childEnd, encode }
}

export function windowPart({ queue, deduplication, until }: MovedWindow): Part {
  const encode = (writer: ByteWriter): void => {
    writer.text(queue)
    writer.text(deduplication)
    writer.u53(micros(until))
  }
  return { kind: LOAD_PART.window, encode }
}

/** A hold is a lease that nobody renews. */
export function holdParts({ name, permits, of, value, ms }: MovedHold, lease: number): readonly Part[] {
  const claim = { lock: name, lease, permits, of, wait: false, delayMs: 0, value }
  return [
    { kind: LEASE_COMMAND.grant, encode: (writer) => encodeGrant(writer, lease, Math.max(1, Math.ceil(ms))) },
    { kind: LEASE_COMMAND.acquire, encode: (writer) => encodeAcquire(writer, claim) },
  ]
}

export function schedulePart(schedule: ItemOf<'schedule'>): Part {
  const { queue, id, isPaused, nextAt, missedCount, skippedCount = 0 } = schedule
  const [, firedAt] = /@(\d{1,16})$/.exec(schedule.lastFiring ?? '') ?? []
  const status = {
    queue,
    id,
    generation: 0,
    isPaused,
    missedCount,
    skippedCount,
    nextAt: nextAt === undefined ? undefined : micros(nextAt),
    firedAt: Number.isSafeInteger(Number(firedAt)) ? Number(firedAt) : undefined,
    missedTimes: schedule.missedTimes.map(micros),
    definition: definitionOf(schedule),
  }
  return { kind: LOAD_PART.schedule, encode: (writer) => encodeScheduleStatuses(writer, [status]) }
}

export function recordPart({ topic, partition, offset, time, key, headers, payload }: ItemOf<'record'>): Part {
  const number = counted('an offset', offset)
  const encode = (writer: ByteWriter): void => {
    writer.text(topic)
    writer.u32(partition)
    writer.u53(number)
    writer.u53(micros(time))
    writer.text(key)
    writeHeaders(writer, headers)
    writer.blob(payload)
  }
  return { kind: LOAD_PART.record, encode }
}

export function partitionPart({ topic, partition, first, end }: Omit<ItemOf<'partition'>, 'type'>): Part {
  const offsets = [first, end].map((offset) => counted('an offset', offset))
  const encode = (writer: ByteWriter): void => {
    writer.text(topic)
    writer.u32(partition)
    for (const offset of offsets) writer.u53(offset)
  }
  return { kind: LOAD_PART.partition, encode }
}

/** Only a group without members takes an operator's commits. So the group is deleted first, and its members join again. */
export function groupParts({ topic, group, offsets, expires }: ItemOf<'group'>): readonly Part[] {
  const commits = offsets.map((given, partition): Part => {
    const commit = { topic, group, partition, offset: counted('an offset', given), lease: 0, generation: 0 }
    return { kind: TOPIC_COMMAND.commit, encode: (writer) => encodeCommit(writer, commit) }
  })
  const encode = (writer: ByteWriter): void => encodeGroupDelete(writer, { topic, group }, MEMBERS.renew)
  const parts = [{ kind: TOPIC_COMMAND.groupDelete, encode }, ...commits]
  if (expires === undefined || commits.length === 0) return parts
  const keep = (writer: ByteWriter): void => encodeGroupKeep(writer, { topic, group, lease: 0 }, Math.ceil(expires))
  return [...parts, { kind: TOPIC_COMMAND.groupKeep, encode: keep }]
}

function counted(what: string, number: bigint): number {
  if (number < 0n || number > HIGHEST_FLOOR) throw badArgument(what, `from 0 to ${HIGHEST_FLOOR}`, number)
  return Number(number)
}

/** The latest time is `WAITING_FOR_CHILDREN`, in both units. */
function micros(time: WallMillis): number {
  return Math.min(Math.max(1, Math.round(time * 1000)), Number.MAX_SAFE_INTEGER)
}
