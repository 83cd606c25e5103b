import type { ColdStore } from '../../records/cold-store.ts'
import type { Address } from '../../records/slab.ts'
import { ValueArena } from '../../records/value-arena.ts'

/** The store of message bodies. Callers must not assume that bodies are in memory. */
export interface BodyStore {
  put(body: Uint8Array): Address
  /** Returns the body at an address as a view, valid until the next change. */
  get(address: Address, length: number): Uint8Array
  delete(address: Address, length: number): void
  /** Keeps deleted bodies readable until `thaw` was called once for each `freeze`. */
  freeze(): void
  thaw(): void
}

export class MemoryBodies implements BodyStore {
  readonly #arena: ValueArena
  /** The addresses of bodies that were deleted while the store was frozen. */
  #departed: Address[] = []
  #frozen = 0
  #isDiscarded = false
  #bytes = 0
  /** The number of bodies that were not deleted. */
  count = 0

  constructor(cold?: ColdStore) {
    this.#arena = new ValueArena(cold)
  }

  /** The size of all bodies that were not deleted. */
  get bytes(): number {
    return this.#bytes
  }

  /** Moves bodies to the cold store; see `ValueArena.chill`. */
  chill(bytes: number): number {
    return this.#arena.chill(bytes)
  }

  /** Deletes everything from the cold store, once the last `thaw` was called. The store must not be used any more. */
  discard(): void {
    this.#isDiscarded = true
    if (this.#frozen === 0) this.#arena.discard()
  }

  put(body: Uint8Array): Address {
    this.#bytes += body.length
    this.count++
    return this.#arena.put(body)
  }

  get(address: Address, length: number): Uint8Array {
    return this.#arena.view(address, length)
  }

  delete(address: Address, length: number): void {
    this.#bytes -= length
    this.count--
    if (this.#frozen > 0) this.#departed.push(address)
    else this.#arena.free(address)
  }

  freeze(): void {
    this.#frozen++
  }

  thaw(): void {
    this.#frozen--
    if (this.#frozen > 0) return
    const departed = this.#departed
    this.#departed = []
    for (const address of departed) this.#arena.free(address)
    if (this.#isDiscarded) this.#arena.discard()
  }
}
