import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES, LOCK_VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type Binding, readBinding, writeBinding } from '../../../format/command/binding.ts'
import { expectVersion } from '../table/table.ts'
import type { Claim, Lock } from './lock.ts'

/**
 * The formats of a section. Version 3 can also have records of forgotten fences, and of the time that leases have left.
 */
const [VERSION, CORRECTED_VERSION] = [2, 3]
/** The length at which a section ends. With one more record it stays below 60,000 bytes. */
const FULL_BYTES = 44_000

/**
 * The kinds of records, which are their first bytes. Leases come before their keys and claims, and locks before their
 * claims.
 */
const RECORD = {
  lease: 1,
  attached: 2,
  lock: 3,
  holder: 4,
  waiter: 5,
  fence: 6,
  forgotten: 7,
  remaining: 8,
  followUp: 9,
  ephemeral: 10,
} as const

export interface AttachedKey {
  readonly map: string
  readonly key: string
  /** The revision at which the key was attached. A later write of the key ends the attachment. */
  readonly revision: number
}

export interface LeaseState {
  readonly leases: readonly {
    readonly id: number
    readonly ttlMs: number
    readonly leftMs: number
    readonly keys: ReadonlyMap<string, AttachedKey>
  }[]
  readonly followUps: ReadonlyMap<number, Binding>
  readonly ephemeral: Iterable<number>
  readonly locks: Iterable<Lock>
  readonly fences: Iterable<readonly [string, { readonly token: number; readonly touched: LeaderMicros }]>
  readonly forgotten: { readonly token: number; readonly touched: LeaderMicros }
}

export interface LeaseSink {
  lease(id: number, ttlMs: number): void
  remaining(id: number, leftMs: number): void
  ephemeral(id: number): void
  attached(lease: number, key: AttachedKey): void
  followUp(number: number, followUp: Binding): void
  lock(lock: Pick<Lock, 'name' | 'of' | 'shutUntil' | 'revision'>): void
  claim(lock: string, claim: Claim, held: boolean): void
  fence(name: string, token: number, touched: LeaderMicros): void
  forgotten(token: number, touched: LeaderMicros): void
}

export function encodeLeases(state: LeaseState): readonly Uint8Array[] {
  const sections: Uint8Array[] = []
  const isCorrected = state.forgotten.token > 0 || state.leases.some(({ ttlMs, leftMs }) => leftMs < ttlMs)
  const writer = new ByteWriter()
  for (const encode of [...records(state), ...followUpRecords(state), ...ephemeralRecords(state)]) {
    if (writer.length > FULL_BYTES) sections.push(writer.copy())
    if (writer.length === 0) writer.u8(isCorrected ? CORRECTED_VERSION : VERSION)
    encode(writer)
  }
  if (writer.length > 0) sections.push(writer.copy())
  return sections
}

function* records({ leases, locks, fences, forgotten }: LeaseState): Generator<(writer: ByteWriter) => void> {
  for (const { id, ttlMs, leftMs, keys } of leases) {
    yield (writer) => {
      writer.u8(RECORD.lease)
      writer.u53(id)
      writer.u53(ttlMs)
      if (leftMs === ttlMs) return
      writer.u8(RECORD.remaining)
      writer.u53(id)
      writer.u53(leftMs)
    }
    for (const { map, key, revision } of keys.values()) {
      yield (writer) => {
        writer.u8(RECORD.attached)
        writer.u53(id)
        writer.text(map)
        writer.text(key)
        writer.u53(revision)
      }
    }
  }
  for (const lock of locks) {
    yield (writer) => encodeLock(writer, lock)
    for (const claim of lock.holders) yield (writer) => encodeClaim(writer, RECORD.holder, lock.name, claim)
    for (const claim of lock.waiters) yield (writer) => encodeClaim(writer, RECORD.waiter, lock.name, claim)
  }
  for (const [name, { token, touched }] of fences) {
    yield (writer) => {
      writer.u8(RECORD.fence)
      writer.text(name)
      writer.u53(token)
      writer.u53(touched)
    }
  }
  if (forgotten.token > 0) {
    yield (writer) => {
      writer.u8(RECORD.forgotten)
      writer.u53(forgotten.token)
      writer.u53(forgotten.touched)
    }
  }
}

function* followUpRecords({ followUps }: LeaseState): Generator<(writer: ByteWriter) => void> {
  for (const [number, followUp] of followUps) {
    yield (writer) => {
      writer.u8(RECORD.followUp)
      writer.u53(number)
      writeBinding(writer, followUp)
    }
  }
}

function* ephemeralRecords({ ephemeral }: LeaseState): Generator<(writer: ByteWriter) => void> {
  for (const id of ephemeral) {
    yield (writer) => {
      writer.u8(RECORD.ephemeral)
      writer.u53(id)
    }
  }
}

function encodeLock(writer: ByteWriter, lock: Lock): void {
  writer.u8(RECORD.lock)
  writer.text(lock.name)
  writer.u32(lock.of)
  writer.u53(lock.shutUntil)
  writer.u53(lock.revision)
}

function encodeClaim(writer: ByteWriter, record: number, lock: string, claim: Claim): void {
  writer.u8(record)
  writer.text(lock)
  writer.u53(claim.lease)
  writer.u53(claim.number)
  writer.u32(claim.permits)
  writer.u53(claim.delayMs)
  writer.blob(claim.value)
}

export function readLeases(reader: ByteReader, sink: LeaseSink): void {
  const version = reader.u8()
  if (version !== CORRECTED_VERSION) expectVersion('leases', version, VERSION)
  while (reader.remaining > 0) {
    const record = reader.u8()
    if (record === RECORD.lease) sink.lease(reader.u53(), reader.u53())
    else if (record === RECORD.remaining) sink.remaining(reader.u53(), reader.u53())
    else if (record === RECORD.attached) {
      const lease = reader.u53()
      const [map, key] = [reader.text(KEY_LIMIT_BYTES), reader.text(KEY_LIMIT_BYTES)]
      sink.attached(lease, { map, key, revision: reader.u53() })
    } else if (record === RECORD.lock) sink.lock(readLock(reader))
    else if (record === RECORD.holder) sink.claim(reader.text(KEY_LIMIT_BYTES), readClaim(reader), true)
    else if (record === RECORD.waiter) sink.claim(reader.text(KEY_LIMIT_BYTES), readClaim(reader), false)
    else if (record === RECORD.fence) sink.fence(reader.text(KEY_LIMIT_BYTES), reader.u53(), reader.u53())
    else if (record === RECORD.forgotten) sink.forgotten(reader.u53(), reader.u53())
    else if (record === RECORD.ephemeral) sink.ephemeral(reader.u53())
    else if (record === RECORD.followUp) sink.followUp(reader.u53(), readBinding(reader))
    else throw malformed(`the part of a snapshot with leases has a record of the unknown kind ${record}`)
  }
}

function readLock(reader: ByteReader): Pick<Lock, 'name' | 'of' | 'shutUntil' | 'revision'> {
  return {
    name: reader.text(KEY_LIMIT_BYTES),
    of: reader.u32(),
    shutUntil: reader.u53(),
    revision: reader.u53(),
  }
}

function readClaim(reader: ByteReader): Claim {
  return {
    lease: reader.u53(),
    number: reader.u53(),
    permits: reader.u32(),
    delayMs: reader.u53(),
    value: reader.blob(LOCK_VALUE_LIMIT_BYTES).slice(),
  }
}
