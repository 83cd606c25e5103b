/** Lets a map go on without its damaged cold values. See docs/decisions/0099-the-only-copy-outlives-damage.md. */

import { required } from '../../../../base/assert.ts'
import { bytesIn, type Span, spanOf } from '../../../../base/binary/span.ts'
import type { TroupeError } from '../../../../base/error.ts'
import { SLOT_BYTES } from '../../../../base/key/hash-range.ts'
import { isHashRanged, isRanged } from '../../../../base/key/ranged-name.ts'
import { lostName, lostValue } from '../../../../base/value/lost-value.ts'
import { anonymousCommand, COMMAND, encodeSet } from '../../../format/command/command.ts'
import { type ExpiryTime, NO_EXPIRY } from '../../../format/command/key.ts'
import { isDamagedBlock } from '../../records/cold-store.ts'
import type { Key } from '../../records/key.ts'
import type { KeyHash } from '../../records/key-hash.ts'
import { ABSENT, NONE, type RecordNumber } from '../../records/record-store.ts'
import { textOf } from './encoded-change.ts'
import type { MemtableContent } from './frozen-memtable.ts'

const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })

/** A key whose own bytes are lost. */
export interface NamelessKey {
  /** Describes the key by its map and its neighbours. */
  readonly name: string
  readonly revision: number
  readonly expiresAt: ExpiryTime
}

/** Decides what a shard does about damaged blocks. */
export interface DamagePolicy {
  /** Whether the shard goes on without the damaged values. This must be false if another replica may have them. */
  tolerates(error: TroupeError): boolean
  /** Called when the effect of a command depends on a lost value. Throws if the command may have run before the damage. */
  guess?(): void
  /** Proposes a command to the shard, if this replica leads it. */
  propose?(command: Uint8Array): void
  /** Collects the keys whose own bytes are lost, and which the maps drop. Default: such a key stops the shard. */
  readonly nameless?: Set<NamelessKey>
}

export interface SalvagedMap {
  readonly name: string
  readonly policy: DamagePolicy | undefined
}

interface SalvagePorts
  extends SalvagedMap,
    Pick<MemtableContent, 'records' | 'expiries' | 'table' | 'index' | 'values'> {
  readonly hash: KeyHash
  keyOf(record: RecordNumber): Uint8Array
  valueAt(record: RecordNumber): Uint8Array
  /** Stores a record at another address, and keeps its revision. */
  move(record: RecordNumber, key: Span, value: Span): void
  /** Called before a nameless record is removed. */
  dropping(record: RecordNumber): void
}

export class Salvage {
  readonly #ports: SalvagePorts
  /** The dropped keys by their hashes and lengths. */
  readonly #nameless = new Map<string, NamelessKey>()

  constructor(ports: SalvagePorts) {
    this.#ports = ports
  }

  /** Returns the key of a record whose read has failed, or throws that error again. */
  keyAfter(error: unknown, record: RecordNumber): Uint8Array {
    const { policy, records } = this.#ports
    if (!isDamagedBlock(error) || policy?.tolerates(error) !== true) throw error
    const key = this.#provenKey(record)
    if (key === undefined && policy.nameless === undefined) throw error
    return key ?? new Uint8Array(records.keyLength(record))
  }

  lostValueOf(key: Uint8Array): Uint8Array {
    return lostValue(`the key '${this.#shown(key)}' of ${this.#title}`)
  }

  /** Names the map as applications do. */
  get #title(): string {
    const { name } = this.#ports
    return `the map '${isRanged(name) ? name.slice(0, name.lastIndexOf('@')) : name}'`
  }

  #shown(key: Uint8Array): string {
    return DECODER.decode(key.subarray(isHashRanged(this.#ports.name) ? SLOT_BYTES : 0))
  }

  /** Moves all records out of the blocks that are known as damaged. */
  evacuate(): void {
    const { records, values, policy } = this.#ports
    const found: RecordNumber[] = []
    for (let record = 0; record < records.count; record++)
      if (records.valueLength(record) !== ABSENT && values.isDamaged(records.address(record))) found.push(record)
    if (policy?.nameless !== undefined)
      this.#drop(new Set(found.filter((record) => this.#provenKey(record) === undefined)), policy.nameless)
    for (const record of found) {
      if (records.valueLength(record) === ABSENT) continue
      const key = spanOf(new Uint8Array(this.#ports.keyOf(record)))
      this.#ports.move(record, key, spanOf(new Uint8Array(this.#ports.valueAt(record))))
    }
  }

  /** Returns the dropped key that a command has named, once. */
  recognize({ hash, start, end }: Key): NamelessKey | undefined {
    if (this.#nameless.size === 0) return undefined
    const nameless = this.#nameless.get(`${hash} ${end - start}`)
    return nameless !== undefined && this.#ports.policy?.nameless?.delete(nameless) === true ? nameless : undefined
  }

  /** Reads a key without its checksum. The hash table proves it, also after the correction of one bit. */
  #provenKey(record: RecordNumber): Uint8Array | undefined {
    const { records, values, table, hash } = this.#ports
    const key = spanOf(values.uncheckedHead(records.address(record), records.keyLength(record)))
    const flip = (bit: number): void => {
      key.bytes[bit >> 3] = required(key.bytes[bit >> 3], 'a byte') ^ (1 << (bit & 7))
    }
    for (let bit = 0; !table.has(hash.of(key), record); bit++) {
      if (bit === 8 * key.end) return undefined
      if (bit > 0) flip(bit - 1)
      flip(bit)
    }
    return bytesIn(key)
  }

  /** Removes records without reading their keys. The map must not be frozen. */
  #drop(dropped: ReadonlySet<RecordNumber>, collected: Set<NamelessKey>): void {
    if (dropped.size === 0) return
    const { records, values, table, index, expiries } = this.#ports
    const names = this.#namesOf(dropped)
    index.removeAll(dropped)
    for (const [record, hash] of table.hashesOf(dropped)) {
      const nameless = {
        name: names.get(record) ?? '',
        revision: records.revision(record),
        expiresAt: expiries.of(record),
      }
      this.#nameless.set(`${hash} ${records.keyLength(record)}`, nameless)
      collected.add(nameless)
      this.#ports.dropping(record)
      expiries.set(record, NO_EXPIRY)
      table.remove(hash, record)
      values.free(records.address(record))
      records.remove(record)
    }
  }

  /** Describes each of these records by the next key that is known. */
  #namesOf(dropped: ReadonlySet<RecordNumber>): ReadonlyMap<RecordNumber, string> {
    const { index } = this.#ports
    const names = new Map<RecordNumber, string>()
    const position = index.end()
    let next = NONE
    for (let record = index.previous(position); record !== NONE; record = index.previous(position)) {
      if (!dropped.has(record)) {
        next = record
        continue
      }
      const place = next === NONE ? 'at its end' : `just before '${this.#shown(this.#ports.keyOf(next))}'`
      names.set(record, `an unreadable key of ${this.#title}, ${place}`)
    }
    return names
  }
}

/**
 * A splice of a lost value succeeds, because the log may repeat one from before the damage. Its writer must not go on
 * with further splices, so the key gets another revision.
 *
 * @param value see `splicedValue`
 */
export function outdateIfLost(policy: DamagePolicy | undefined, map: string, value: Span, ifRevision: number): void {
  if (lostName(value) === undefined) return
  const command = { map, key: textOf(spanOf(value.bytes)), value: bytesIn(value), ifRevision }
  policy?.propose?.(anonymousCommand(COMMAND.set, (writer) => encodeSet(writer, command)))
}
