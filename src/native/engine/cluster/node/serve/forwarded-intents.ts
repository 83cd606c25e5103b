/** Tells leaders that a program has ended whose transactions this node has forwarded. They cannot see its connection. */

import { ByteWriter } from '../../../../../base/binary/bytes.ts'
import { isCommand } from '../../../../format/wire/delivery.ts'
import { OPERATION, type Request } from '../../../../format/wire/request.ts'
import { preparedId } from '../../leader/orphans.ts'
import type { Source } from '../../stream/source.ts'

/** How many ids are remembered for a program in a shard, at least. Earlier transactions end after their usual time. */
const REMEMBERED = 256

export class ForwardedIntents {
  /** The ids of each program's latest intents and reservations, by shard. */
  readonly #ids = new WeakMap<Source, Map<number, number[]>>()

  note(source: Source, { operation, shard, bytes }: Request): void {
    const id = isCommand(operation) ? preparedId(bytes) : undefined
    if (id === undefined) return
    const shards = this.#ids.get(source) ?? new Map<number, number[]>()
    const ids = shards.get(shard) ?? []
    if (ids.length === 0) this.#ids.set(source, shards.set(shard, ids))
    if (ids.push(id) > 2 * REMEMBERED) ids.splice(0, REMEMBERED)
  }

  /** Returns the requests for the leaders, once the connection has closed. */
  noticesOf(source: Source): readonly Omit<Request, 'id'>[] {
    return Array.from(this.#ids.get(source) ?? [], ([shard, ids]) => {
      const writer = new ByteWriter()
      for (const id of ids) writer.u53(id)
      return { operation: OPERATION.orphans, shard, bytes: writer.take() }
    })
  }
}
