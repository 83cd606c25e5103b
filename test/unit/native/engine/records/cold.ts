/** A cold store in memory, for tests. */

import {
  type BlockId,
  type BlockShape,
  type ColdStore,
  SpareSlabs,
} from '../../../../../src/native/engine/records/cold-store.ts'

export class MemoryCold implements ColdStore {
  readonly preloadedMs = 0
  readonly spare = new SpareSlabs()
  readonly blocks = new Map<BlockId, Uint8Array>()
  isSlow = false
  isFull = false
  /** How many more reads the store makes before it is overdue. */
  readsLeft = Number.POSITIVE_INFINITY
  #last = 0
  /** How many holders each block has beside the first. */
  readonly #others = new Map<BlockId, number>()

  get overdueMs(): number {
    return Math.max(0, -this.readsLeft)
  }

  put(bytes: Uint8Array): BlockId | undefined {
    if (this.isFull) return undefined
    this.blocks.set(++this.#last, bytes.slice())
    return this.#last
  }

  get(block: BlockId, slot: number, { slotBytes }: BlockShape, into?: Uint8Array): Uint8Array {
    const bytes = this.blocks.get(block)
    if (bytes === undefined) throw new Error(`there is no block ${block}`)
    this.readsLeft--
    const target = into !== undefined && slotBytes <= into.length ? into : new Uint8Array(slotBytes)
    target.set(bytes.subarray(slot * slotBytes, (slot + 1) * slotBytes))
    return target
  }

  load(block: BlockId, shape: BlockShape, into: Uint8Array): void {
    for (let slot = 0; slot < shape.slots; slot++) into.set(this.get(block, slot, shape), slot * shape.slotBytes)
  }

  /** Returns these blocks in turn, each with a further holder, as the reader of a snapshot does. */
  adopter(blocks: readonly BlockId[]): () => BlockId {
    const rest = [...blocks]
    return () => {
      const block = rest.shift() ?? -1
      this.hold(block)
      return block
    }
  }

  preload(_block: BlockId, _slot: number, _shape: BlockShape, _done: () => void): boolean {
    return false
  }

  hold(block: BlockId): void {
    if (!this.blocks.has(block)) throw new Error(`there is no block ${block}`)
    this.#others.set(block, (this.#others.get(block) ?? 0) + 1)
  }

  delete(block: BlockId): void {
    const others = this.#others.get(block) ?? 0
    if (others > 0) this.#others.set(block, others - 1)
    else if (!this.blocks.delete(block)) throw new Error(`there is no block ${block}`)
  }
}
