/** Implements the calls of a Paxos map with those of a map, and refuses what it does not have. */

import type { Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import { REGISTER_LIMIT_BYTES } from '../../../base/limit.ts'
import type { CallOptions, Maps, Registers, Written } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { CALL_OPTIONS, NO_OPTIONS } from '../call.ts'
import type { MapEntry, PaxosMapDefinition, Versioned } from './map.ts'
import { type HandleParts, MapHandle } from './map-handle.ts'
import type { WithReceipt } from './map-options.ts'
import type { PaxosGetOptions, PaxosMap, PaxosScanOptions, PaxosWriteOptions } from './paxos-map.ts'
import { checkedCallOfKind, refuseOtherCalls } from './strong-only.ts'
import type { UpdateQueues } from './update-queue.ts'

const READ_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'receipt'])
const SCAN_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'prefix', 'from', 'until', 'limit'])
const WRITE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'ifRevision'])

export class PaxosHandle<Value, Input> implements PaxosMap<Value, Input> {
  readonly name: string
  readonly #map: MapHandle<Value, Input>

  static {
    refuseOtherCalls(PaxosHandle, reason)
  }

  constructor(definition: PaxosMapDefinition<Value, Input>, parts: HandleParts) {
    const { name, schema, values } = definition
    this.name = name
    this.#map = new MapHandle(
      { kind: 'map', name, consistency: 'strong', onPartition: 'refuse', schema, ...(values && { values }) },
      partsFor(parts),
    )
  }

  get(key: string, options: PaxosGetOptions & WithReceipt): Promise<Versioned<Value | undefined>>
  get(key: string, options?: PaxosGetOptions): Promise<Versioned<Value> | undefined>
  async get(key: string, options: PaxosGetOptions = NO_OPTIONS): Promise<Versioned<Value | undefined> | undefined> {
    check('map.get', options, READ_OPTIONS)
    return this.#map.get(key, options)
  }

  async set(key: string, value: Input, options: PaxosWriteOptions = NO_OPTIONS): Promise<Written> {
    check('map.set', options, WRITE_OPTIONS)
    return this.#map.set(key, value, options)
  }

  async delete(key: string, options: PaxosWriteOptions = NO_OPTIONS): Promise<Written & { readonly existed: boolean }> {
    check('map.delete', options, WRITE_OPTIONS)
    return this.#map.delete(key, options)
  }

  async getMany(
    keys: Iterable<string>,
    options: CallOptions<Duration> = NO_OPTIONS,
  ): Promise<(Versioned<Value> | undefined)[]> {
    check('map.getMany', options, CALL_OPTIONS)
    return this.#map.getMany(keys, options)
  }

  async setMany(
    entries: Iterable<readonly [string, Input]>,
    options: CallOptions<Duration> = NO_OPTIONS,
  ): Promise<Written[]> {
    check('map.setMany', options, CALL_OPTIONS)
    return this.#map.setMany(entries, options)
  }

  async deleteMany(keys: Iterable<string>, options: CallOptions<Duration> = NO_OPTIONS): Promise<number> {
    check('map.deleteMany', options, CALL_OPTIONS)
    return this.#map.deleteMany(keys, options)
  }

  async update(
    key: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    options: CallOptions<Duration> = NO_OPTIONS,
  ): Promise<Versioned<Value>> {
    check('map.update', options, CALL_OPTIONS)
    return this.#map.update(key, change, options)
  }

  scan(options: PaxosScanOptions = NO_OPTIONS): AsyncIterable<MapEntry<Value>> {
    check('map.scan', options, SCAN_OPTIONS)
    return this.#map.scan(options)
  }
}

function reason(): string {
  return "`consensus: 'paxos'` makes each of its keys a register of its own: leave `consensus` out for a map that has it"
}

function check(call: string, options: CallOptions<Duration>, known: ReadonlySet<string>): void {
  checkedCallOfKind(call, options, known, reason)
}

/** Returns parts whose calls of maps go to the registers. */
function partsFor(parts: HandleParts): HandleParts {
  const maps = mapsOf(parts.driver.registers)
  const driver: CompleteDriver = Object.create(parts.driver, { maps: { value: maps } })
  // Updates of this map do not wait for those of an ordinary map with the same name, which has other data.
  const enter: UpdateQueues['enter'] = (line, wait) => parts.updates.enter(`\0${line}`, wait)
  return { ...parts, driver, updates: { enter, guesses: parts.updates.guesses }, isGuessing: true }
}

function mapsOf(registers: Registers): Pick<Maps, 'get' | 'set' | 'delete' | 'scan'> {
  return {
    get: (map, key, options) => registers.get(map, key, options),
    set: async (map, key, value, options) => {
      if (value.length <= REGISTER_LIMIT_BYTES) return registers.set(map, key, value, options)
      throw new TroupeError(
        'TOO_LARGE',
        `a value of a map with \`consensus: 'paxos'\` may have at most ${REGISTER_LIMIT_BYTES} bytes, got ${value.length}: ` +
          'use a map without it, or keep a reference to the data',
      )
    },
    delete: (map, key, options) => registers.delete(map, key, options),
    scan: (map, range, options) => registers.scan(map, range, options),
  }
}
