/** Paxos registers: any node carries out a call, and all calls go to the same one as long as it can be reached. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import type {
  Absent,
  CallOptions,
  KeyRange,
  Receipt,
  RegisterScanOptions,
  Registers,
  RegisterWriteOptions,
  ScannedEntry,
  StoredValue,
  Written,
} from '../../../contract/contract.ts'
import { wrongRevision } from '../../../contract/errors.ts'
import { type MapSize, sizesOf } from '../../../contract/model/status.ts'
import type { Measured } from '../../../telemetry/metric/call-meters.ts'
import {
  type Change,
  type ListedRegister,
  type RegisterAnswer,
  type RegisterCall,
  type RegisterPage,
  readRegisterAnswer,
  readRegisterPage,
  writeRegisterCall,
  writeRegisterListCall,
} from '../../format/wire/register.ts'
import { NO_SHARD, OPERATION } from '../../format/wire/request.ts'
import { anyNodeVerb, encodeValue } from '../route/body.ts'
import { unknownOutcome } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { revisionNumber } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { guarded } from './guards.ts'

function verbOf(measured: Measured): Verb<RegisterAnswer> {
  return {
    operation: OPERATION.register,
    isForAnyNode: true,
    ...(measured.operation === 'get' ? { isWrite: false } : { isWrite: true, isSentOnce: true }),
    encode: encodeValue,
    decode(bytes, operation): RegisterAnswer {
      const answer = readRegisterAnswer(new ByteReader(bytes))
      if (answer.status !== 'unknown') return answer
      throw unknownOutcome(operation, 'too few nodes have confirmed the write', undefined)
    },
    measured,
  }
}

const VERBS = {
  get: verbOf({ kind: 'map', operation: 'get' }),
  set: verbOf({ kind: 'map', operation: 'set' }),
  delete: verbOf({ kind: 'map', operation: 'delete' }),
}

const LIST = anyNodeVerb(OPERATION.register, (bytes) => readRegisterPage(new ByteReader(bytes)))

/** More registers than any page has. */
const PAGE_LIMIT = 65_536

/**
 * How much earlier than the call a node gives up, so that its answer arrives in time. The node looks for overdue calls
 * every 100 ms.
 */
const ANSWER_MS: Millis = 250

export class NativeRegisters implements Registers {
  readonly #router: Router

  constructor(router: Router) {
    this.#router = router
  }

  async get(map: string, key: string, options: CallOptions): Promise<StoredValue | Absent> {
    const answer = await this.#submit({ map, key }, { type: 'get' }, options)
    const receipt = receiptOf(answer)
    const { value, revision } = answer
    return value === undefined ? { value, receipt } : { value, revision: BigInt(revision), receipt }
  }

  async set(map: string, key: string, value: Uint8Array, options: RegisterWriteOptions): Promise<Written> {
    const change = { type: 'set', value, ifRevision: revisionNumber(options.ifRevision) } as const
    const answer = await this.#submit({ map, key }, change, options)
    return { revision: BigInt(answer.revision), receipt: receiptOf(answer) }
  }

  async delete(
    map: string,
    key: string,
    options: RegisterWriteOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    const change = { type: 'delete', ifRevision: revisionNumber(options.ifRevision) } as const
    const answer = await this.#submit({ map, key }, change, options)
    return { existed: answer.status === 'deleted', revision: BigInt(answer.revision), receipt: receiptOf(answer) }
  }

  async *scan(map: string, range: KeyRange, options: RegisterScanOptions): AsyncGenerator<ScannedEntry> {
    // The character after the one that separates the name of the map from the key.
    const until = range.until === '' ? `${map}\u0001` : `${map}\0${range.until}`
    const span = { from: `${map}\0${range.from}`, until }
    for await (const { key, value, revision } of this.all(span, options))
      yield { key, value, revision: BigInt(revision) }
  }

  async list(options: CallOptions): Promise<readonly MapSize[]> {
    const names: string[] = []
    const span = { from: '', until: '', isBare: true }
    for await (const { map } of this.all(span, { ...options, limit: Number.POSITIVE_INFINITY })) names.push(map)
    return sizesOf(names)
  }

  /** Yields the registers of all maps, in the order of the maps and keys. */
  async *all(
    { from, until, isBare = false }: KeyRange & { readonly isBare?: boolean },
    options: RegisterScanOptions,
  ): AsyncGenerator<ListedRegister> {
    const waitMs = waitOf(options)
    let start: string | undefined = from
    for (let left = options.limit; left > 0 && start !== undefined; ) {
      const writer = new ByteWriter()
      writeRegisterListCall(writer, { from: start, until, limit: Math.min(left, PAGE_LIMIT), isBare, waitMs })
      const page: RegisterPage = await this.#router.submit(new Operation(LIST, { value: writer.take() }), options)
      yield* page.registers.slice(0, left)
      left -= page.registers.length
      start = page.next
    }
  }

  async #submit(place: Place, change: Change, options: RegisterWriteOptions): Promise<RegisterAnswer> {
    const value = encodeCall({ ...place, change, waitMs: waitOf(options) })
    const verb = guarded(VERBS[change.type], options)
    const answer = await this.#router.submit(new Operation(verb, { ...place, value }), options)
    if (answer.status === 'conflict') throw wrongRevision(options.ifRevision ?? 0n, BigInt(answer.revision))
    return answer
  }
}

/** How long a node may try. */
function waitOf({ timeout = DEFAULT_TIMEOUT_MS }: CallOptions): Millis {
  return Math.max(timeout / 2, timeout - ANSWER_MS)
}

interface Place {
  readonly map: string
  readonly key: string
}

function encodeCall(call: RegisterCall): Uint8Array {
  const writer = new ByteWriter(64 + (call.change.type === 'set' ? call.change.value.length : 0))
  writeRegisterCall(writer, call)
  return writer.take()
}

function receiptOf({ durability, copies }: RegisterAnswer): Receipt {
  return { guarantee: 'linearizable', shard: NO_SHARD, ageMs: 0, durability, copies }
}
