/** The stored form of an entity. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { hashBytes } from '../../../base/binary/hash.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { ENTITY_FORMAT as FORMAT, NEWER_SHAPE as NEWER } from '../../../contract/convention/feed.ts'

export interface StoredTimer {
  /** A number that distinguishes this timer from earlier ones with the same name. */
  readonly number: number
  readonly handler: string
  /** The encoded list of arguments for the timer's handler. */
  readonly input: Uint8Array
  /** A number that distinguishes the timer's message from earlier messages that have become dead letters. */
  readonly slot: number
  readonly cron?: { readonly cron: string; readonly timeZone: string }
  /** When a timer with `cron` fires next. */
  readonly at?: WallMillis
  /** Whether the last firing has failed for good. The timer stays, so that its dead letter can be redriven. */
  readonly isDead?: boolean
}

/**
 * A committed call of another program. If its reply is lost, the program sends the same call again and gets this reply.
 * A step of a run is stored in the same form: `program` is its id with a hash of its input, and `number` its time.
 */
export interface StoredCall {
  readonly program: string
  readonly number: number
  /** The encoded reply to the call; empty if the reply is too large to be kept. */
  readonly reply: Uint8Array
}

/** How long the calls of a lost program or a deleted entity are stored: longer than callers may repeat them. */
export const KEEP_MS: Millis = 600_000

/** How long a step is stored whose run has not ended well. A timer may be tried again for so long. */
export const STEP_KEEP_MS: Millis = 30 * 24 * 3_600_000

/** A state in the form of one version. */
export interface Shape {
  /** The version of the definition that wrote the state. */
  readonly version: number
  /** The encoded state; empty if the entity was deleted and only `calls` are left. */
  readonly state: Uint8Array
}

export interface EntityRecord extends Shape {
  readonly timers: ReadonlyMap<string, StoredTimer>
  readonly calls: readonly StoredCall[]
  /** The same state in the shape of another version. In a record that was just decoded, it is the older one. */
  readonly other?: Shape | undefined
}

/** Most entities have no timers, and share this map. */
export const NO_TIMERS: EntityRecord['timers'] = Object.freeze(new Map())

const FIRST_VERSION = 1
const DEAD = -1

/**
 * Encodes a record. One that has only a state of version 1 is that state itself, so that `troupe.map` can read it too.
 * Any other record is `[format u8, version u32, timers u32, (name text, number u53, handler text, input blob, slot u32,
 * cron text, time zone text, at f64)*, state blob, (program text, number u53, reply blob)*]`. Without `cron`, the text
 * is empty, and `at` is -1 for a dead timer.
 *
 * Engines find the state for a feed: see `contract/convention/feed.ts`.
 *
 * Of two shapes, the older one is the state. The newer one is the reply of a last call, so that Troupe 0.5.0 can read the
 * record. That call names the state to which it belongs, because 0.5.0 keeps it when it changes the state.
 */
export function encodeRecord(record: EntityRecord): Uint8Array {
  const { version, state, timers, calls, other } = record
  if (other !== undefined) {
    const [older, newer] = other.version < version ? [other, record] : [record, other]
    const call = { program: `${NEWER}${newer.version}`, number: fingerprintOf(older), reply: newer.state }
    return encodeRecord({ version: older.version, state: older.state, timers, calls: [...calls, call] })
  }
  if (version === FIRST_VERSION && timers.size === 0 && calls.length === 0) return state
  const writer = new ByteWriter(128 + state.length)
  writer.u8(FORMAT)
  writer.u32(version)
  writer.u32(timers.size)
  for (const [name, timer] of timers) writeTimer(writer, name, timer)
  writer.blob(state)
  for (const { program, number, reply } of calls) {
    writer.text(program)
    writer.u53(number)
    writer.blob(reply)
  }
  return writer.take(0)
}

/** Decodes a record. The state and other bytes are views. Throws `DATA_DAMAGED` for bytes that are no record. */
export function decodeRecord(bytes: Uint8Array): EntityRecord {
  const reader = new ByteReader(bytes)
  const format = reader.u8()
  if (format < FORMAT) return { version: FIRST_VERSION, state: bytes, timers: NO_TIMERS, calls: [] }
  if (format !== FORMAT)
    throw malformed(`an entity has format ${format}, but this version of Troupe reads only up to format ${FORMAT}`)
  const version = reader.u32()
  const timers = readTimers(reader)
  const state = reader.blob()
  const calls: StoredCall[] = []
  let newer: Shape | undefined
  while (reader.remaining > 0) {
    const call = { program: reader.text(), number: reader.u53(), reply: reader.blob() }
    if (!call.program.startsWith(NEWER)) calls.push(call)
    // Troupe 0.5.0 may have replaced the reply with nothing, or with a mark.
    else if ((call.reply[0] ?? FORMAT) < FORMAT && call.number === fingerprintOf({ version, state }))
      newer = { version: Number(call.program.slice(NEWER.length)), state: call.reply }
  }
  return newer === undefined
    ? { version, state, timers, calls }
    : { ...newer, timers, calls, other: { version, state } }
}

/** Returns a hash of 52 bits. */
function fingerprintOf({ version, state }: Shape): number {
  return hashBytes(state, version) * 2 ** 20 + (hashBytes(state, ~version) >>> 12)
}

/** Whether anything of the entity must be stored. */
export function isStored(record: EntityRecord): boolean {
  return isPresent(record) || record.calls.length > 0
}

/** Whether the entity exists, and is not only remembered for its last calls. */
export function isPresent({ state }: EntityRecord): boolean {
  return state.length > 0
}

function writeTimer(writer: ByteWriter, name: string, timer: StoredTimer): void {
  writer.text(name)
  writer.u53(timer.number)
  writer.text(timer.handler)
  writer.blob(timer.input)
  writer.u32(timer.slot)
  writer.text(timer.cron?.cron ?? '')
  writer.text(timer.cron?.timeZone ?? '')
  writer.f64(timer.isDead === true ? DEAD : (timer.at ?? 0))
}

function readTimers(reader: ByteReader): EntityRecord['timers'] {
  const count = reader.u32()
  if (count === 0) return NO_TIMERS
  const timers = new Map<string, StoredTimer>()
  for (let left = count; left > 0; left--) timers.set(reader.text(), readTimer(reader))
  return timers
}

function readTimer(reader: ByteReader): StoredTimer {
  const timer = { number: reader.u53(), handler: reader.text(), input: reader.blob(), slot: reader.u32() }
  const cron = { cron: reader.text(), timeZone: reader.text() }
  const at = reader.f64()
  if (cron.cron !== '') return { ...timer, cron, at }
  return at === DEAD ? { ...timer, isDead: true } : timer
}

/** The name under which a cron timer keeps its latest failed firing, so that the dead letter can be redriven. */
export function failedName(timer: string): string {
  return `${timer}\0failed`
}

/** Whether the application has set the timer with this name. Its names have no NUL. */
export function isOwnTimer(name: string): boolean {
  return !name.includes('\0')
}

/** Returns the name of the stored timer to which a message belongs; undefined if it belongs to none any more. */
export function firingName(
  timers: ReadonlyMap<string, StoredTimer>,
  { timer, number }: { readonly timer: string; readonly number: number },
): string | undefined {
  if (timers.get(timer)?.number === number) return timer
  return timers.get(failedName(timer))?.number === number ? failedName(timer) : undefined
}
