/** Paxos registers: any node carries out a call, and all calls go to the same one as long as it can be reached. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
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
  type ListedRegister,
  type RegisterAnswer,
  type RegisterPage,
  readRegisterAnswer,
  readRegisterPage,
  writeRegisterCall,
  writeRegisterListCall,
} from '../../format/wire/register.ts'
import { NO_SHARD, OPERATION } from '../../format/wire/request.ts'
import { anyNodeVerb } from '../route/body.ts'
import { unknownOutcome } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { revisionNumber } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { fenced } from './fencing-tokens.ts'
import { KnownRounds, RegisterWrite, type WriteCall, waitWithin } from './register-write.ts'

const GET: Verb<RegisterAnswer> = {
  ...anyNodeVerb(OPERATION.register, (bytes) => readRegisterAnswer(new ByteReader(bytes))),
  measured: { kind: 'map', operation: 'get' },
}

function writeVerb(measured: Measured): Verb<RegisterAnswer> {
  return {
    operation: OPERATION.register,
    isForAnyNode: true,
    isWrite: true,
    isSentOnce: true,
    encode: (writer, { request }) => request?.encode(writer),
    decode(bytes, operation): RegisterAnswer {
      const answer = readRegisterAnswer(new ByteReader(bytes))
      if (answer.status === 'unknown')
        throw unknownOutcome(operation, 'too few nodes have confirmed the write', undefined)
      if (operation.request instanceof RegisterWrite) operation.request.answered(answer)
      return answer
    },
    measured,
  }
}

const WRITES = {
  set: writeVerb({ kind: 'map', operation: 'set' }),
  delete: writeVerb({ kind: 'map', operation: 'delete' }),
}

const LIST = anyNodeVerb(OPERATION.register, (bytes) => readRegisterPage(new ByteReader(bytes)))

/** More registers than any page has. */
const PAGE_LIMIT = 65_536

export class NativeRegisters implements Registers {
  readonly #router: Router
  readonly #rounds: KnownRounds

  constructor(router: Router) {
    this.#router = router
    this.#rounds = new KnownRounds(router.clock)
  }

  async get(map: string, key: string, options: CallOptions): Promise<StoredValue | Absent> {
    const writer = new ByteWriter(64)
    writeRegisterCall(writer, { map, key, change: { type: 'get' }, waitMs: waitOf(options) })
    const answer = await this.#router.submit(new Operation(GET, { map, key, value: writer.take() }), options)
    this.#rounds.heard(answer)
    const receipt = receiptOf(answer)
    const { value, revision } = answer
    return value === undefined ? { value, receipt } : { value, revision: BigInt(revision), receipt }
  }

  async set(map: string, key: string, value: Uint8Array, options: RegisterWriteOptions): Promise<Written> {
    const change = { type: 'set', value, ifRevision: revisionNumber(options.ifRevision) } as const
    const answer = await this.#write({ map, key, change }, options)
    return { revision: BigInt(answer.revision), receipt: receiptOf(answer) }
  }

  async delete(
    map: string,
    key: string,
    options: RegisterWriteOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    const change = { type: 'delete', ifRevision: revisionNumber(options.ifRevision) } as const
    const answer = await this.#write({ map, key, change }, options)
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
    for (let left = options.limit; left > 0 && start !== undefined;) {
      const writer = new ByteWriter()
      writeRegisterListCall(writer, { from: start, until, limit: Math.min(left, PAGE_LIMIT), isBare, waitMs })
      const page: RegisterPage = await this.#router.submit(new Operation(LIST, { value: writer.take() }), options)
      yield* page.registers.slice(0, left)
      left -= page.registers.length
      start = page.next
    }
  }

  async #write(call: WriteCall, options: RegisterWriteOptions): Promise<RegisterAnswer> {
    const { map, key, change } = call
    const request = new RegisterWrite(call, options.timeout ?? DEFAULT_TIMEOUT_MS, this.#rounds)
    const operation = new Operation(fenced(WRITES[change.type], options), { map, key, request })
    const answer = await new Promise<RegisterAnswer>((resolve, reject) => {
      operation.resolve = resolve
      operation.reject = (error) => {
        if (isTroupeError(error, 'OUTCOME_UNKNOWN')) request.lost()
        reject(error)
      }
      this.#router.admit(operation, options)
    })
    if (answer.status === 'conflict') throw wrongRevision(options.ifRevision ?? 0n, BigInt(answer.revision))
    return answer
  }
}

function waitOf({ timeout = DEFAULT_TIMEOUT_MS }: CallOptions): Millis {
  return waitWithin(timeout)
}

function receiptOf({ durability, copies }: RegisterAnswer): Receipt {
  return { guarantee: 'linearizable', shard: NO_SHARD, ageMs: 0, durability, copies }
}
