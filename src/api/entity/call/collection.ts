/** Implements the administration of entities: reads their map, and lets the programs that run them change it. */

import { checkIntegerOrInfinity, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { publicCalls } from '../../../call/public-call.ts'
import type { CallOptions, Maps, StoredValue } from '../../../contract/contract.ts'
import { CALL_OPTIONS, callOf, checkedCall, NO_OPTIONS } from '../../data/call.ts'
import { checkBound, checkKey, checkValue, endOfPrefix } from '../../data/key.ts'
import type { EntityCollection, EntityIdsOptions, InspectedEntity } from '../definition/collection.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import type { Order } from '../run/request.ts'
import { readState } from '../state/journal.ts'
import { decodeRecord, isOwnTimer, isPresent } from '../state/record.ts'
import type { StateParts } from '../state/stored.ts'
import type { Caller } from './handle.ts'

const IDS_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'prefix', 'limit'])

export class StoredEntities implements EntityCollection {
  static {
    publicCalls(StoredEntities.prototype)
  }

  readonly #definition: EntityDefinition
  readonly #parts: StateParts
  readonly #caller: Caller
  readonly #maps: Maps

  constructor(definition: EntityDefinition, parts: StateParts & { readonly gatedMaps: Maps }, caller: Caller) {
    this.#maps = parts.gatedMaps
    this.#definition = definition
    this.#parts = parts
    this.#caller = caller
  }

  async *ids(given: EntityIdsOptions = NO_OPTIONS): AsyncGenerator<string> {
    const options = checkedCall('entities.ids', given, IDS_OPTIONS)
    const { prefix = '', limit = Number.POSITIVE_INFINITY } = options
    checkBound('prefix', prefix)
    checkIntegerOrInfinity('limit', limit, 0)
    const range = { from: prefix, until: endOfPrefix(prefix) }
    const scan = { ...callOf(options), reverse: false, limit: Number.POSITIVE_INFINITY }
    let left = limit
    if (left === 0) return
    for await (const { key, value } of this.#maps.scan(this.#definition.map, range, scan)) {
      // Skip the record of a deleted entity, which may remain for a while to answer repeated calls.
      if (!isPresent(decodeRecord(value))) continue
      yield key
      if (--left === 0) return
    }
  }

  async exists(id: string, options: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    return (await this.inspect(id, options)) !== undefined
  }

  async inspect(id: string, given: CallOptions<Duration> = NO_OPTIONS): Promise<InspectedEntity | undefined> {
    const options = checkedCall('entities.inspect', given, CALL_OPTIONS)
    checkKey(id)
    const found = await this.#maps.get(this.#definition.map, id, callOf(options))
    return found.value === undefined ? undefined : this.#inspected(id, found)
  }

  async repair(id: string, state: unknown, options: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    refuseUnknownOptions('entities.repair', options, CALL_OPTIONS)
    checkValue(id, state)
    await this.#order('repair', id, [state], options)
  }

  async delete(id: string, options: CallOptions<Duration> = NO_OPTIONS): Promise<boolean> {
    return (await this.#order('delete', id, [], options)) === true
  }

  #order(order: Order, id: string, input: readonly unknown[], given: CallOptions<Duration>): Promise<unknown> {
    const options = checkedCall(`entities.${order}`, given, CALL_OPTIONS)
    checkKey(id)
    return this.#caller.call({ id, handler: '', input, order }, options, undefined)
  }

  #inspected(id: string, { value, revision }: StoredValue): InspectedEntity | undefined {
    const record = decodeRecord(value)
    if (!isPresent(record)) return undefined
    const { version, state } = record
    const timers = [...record.timers]
      .filter(([name]) => isOwnTimer(name))
      .map(([name, { handler, at }]) => {
        return at === undefined ? { name, handler } : { name, handler, at }
      })
    const head = { id, version, revision, timers }
    try {
      return { ...head, state: readState({ ...this.#definition, version }, { version, state }, this.#parts.codec) }
    } catch (error) {
      return Object.defineProperty({ ...head, state: undefined as unknown }, 'state', {
        enumerable: true,
        get: (): never => {
          throw error
        },
      })
    }
  }
}
