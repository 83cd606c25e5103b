/** Collects the names of the keys and messages that the copy of a shard lacks, because a disk has damaged them. */

import type { ByteWriter } from '../../../../base/binary/bytes.ts'
import { messageId } from '../../../../contract/convention/message.ts'
import { MOST_LOST_NAMES } from '../../../format/wire/copy.ts'
import type { LargeMessage } from '../../machine/table/leader-view.ts'
import type { Piece } from '../../machine/table/pieces.ts'

export function lostMessageName(shard: number, { queue, id }: LargeMessage): string {
  return `the message ${messageId(shard, id)} of the queue '${queue}'`
}

export class Losses {
  readonly #shard: number
  readonly #names: string[] = []
  /** The large messages of the copy that have not lost a piece so far. */
  readonly #whole: Set<LargeMessage>
  #count = 0

  constructor(shard: number, large: readonly LargeMessage[]) {
    this.#shard = shard
    this.#whole = new Set(large)
  }

  add(name: string): void {
    if (++this.#count <= MOST_LOST_NAMES) this.#names.push(name)
  }

  addPiece({ upload }: Piece): void {
    for (const message of this.#whole)
      if (message.upload === upload && this.#whole.delete(message)) this.add(lostMessageName(this.#shard, message))
  }

  /** Completes the last answer to the step `read`. */
  write(answer: ByteWriter): void {
    if (this.#count === 0) return
    answer.u32(this.#count)
    for (const name of this.#names) answer.text(name)
  }
}
