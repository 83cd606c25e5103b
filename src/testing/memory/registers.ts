import { compareKeys, isInRange } from '../../base/key/key-order.ts'
import type {
  Absent,
  CallOptions,
  KeyRange,
  RegisterScanOptions,
  Registers,
  RegisterWriteOptions,
  Revision,
  ScannedEntry,
  StoredValue,
  Written,
} from '../../contract/contract.ts'
import { wrongRevision } from '../../contract/errors.ts'
import { type MapSize, sizesOf } from '../../contract/model/status.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'

interface Register {
  readonly value: Uint8Array
  readonly revision: Revision
}

export class MemoryRegisters implements Registers {
  readonly #calls: MemoryCalls
  readonly #registers = new Map<string, Register>()
  #revision: Revision = 0n

  constructor(calls: MemoryCalls) {
    this.#calls = calls
  }

  get(map: string, key: string, options: CallOptions): Promise<StoredValue | Absent> {
    return this.#calls.answer(options, () => {
      const found = this.#registers.get(`${map}\0${key}`)
      if (found === undefined) return { value: undefined, receipt: MEMORY_RECEIPT }
      return { value: found.value.slice(), revision: found.revision, receipt: MEMORY_RECEIPT }
    })
  }

  set(map: string, key: string, value: Uint8Array, options: RegisterWriteOptions): Promise<Written> {
    return this.#calls.answer(options, () => {
      this.#check(`${map}\0${key}`, options)
      this.#revision += 1n
      this.#registers.set(`${map}\0${key}`, { value: value.slice(), revision: this.#revision })
      return { revision: this.#revision, receipt: MEMORY_RECEIPT }
    })
  }

  delete(map: string, key: string, options: RegisterWriteOptions): Promise<Written & { readonly existed: boolean }> {
    return this.#calls.answer(options, () => {
      this.#check(`${map}\0${key}`, options)
      const existed = this.#registers.delete(`${map}\0${key}`)
      if (existed) this.#revision += 1n
      return { existed, revision: this.#revision, receipt: MEMORY_RECEIPT }
    })
  }

  async *scan(map: string, range: KeyRange, options: RegisterScanOptions): AsyncGenerator<ScannedEntry> {
    this.#calls.check(options)
    const start = `${map}\0`
    const found = Array.from(this.#registers)
      .filter(([id]) => id.startsWith(start) && isInRange(id.slice(start.length), range.from, range.until))
      .map(([id, { value, revision }]) => ({ key: id.slice(start.length), value: value.slice(), revision }))
    yield* found.toSorted((one, other) => compareKeys(one.key, other.key)).slice(0, options.limit)
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return this.#calls.answer(options, () =>
      sizesOf(Array.from(this.#registers.keys(), (id) => id.split('\0')[0] ?? '')),
    )
  }

  #check(key: string, { ifRevision }: RegisterWriteOptions): void {
    const present = this.#registers.get(key)?.revision ?? 0n
    if (ifRevision !== undefined && ifRevision !== present) throw wrongRevision(ifRevision, present)
  }
}
