/** Answers the reads of a group, once the entries that they must see are applied. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../base/error.ts'
import type { Millis } from '../../../../base/time.ts'
import { STATUS } from '../../../format/command/command.ts'
import { encodePieceName, QUEUE_QUERY } from '../../../format/command/queue.ts'
import { OPERATION, REPLY } from '../../../format/wire/request.ts'
import type { Machine } from '../../machine/machine.ts'
import type { Piece } from '../../machine/table/pieces.ts'
import { readLeases } from '../duty/leases.ts'
import { CLOSED_SHARD, refusal } from '../stream/refusal.ts'
import type { ReplyTarget, Source } from '../stream/source.ts'
import { reasonOf } from './containment.ts'
import { PieceRepair, type PieceRepairPorts } from './piece-repair.ts'
import type { Read } from './reads.ts'

interface AnswerPorts extends PieceRepairPorts {
  readonly machine: Machine
  /** Called with each query that a leader answers. */
  asked(query: Uint8Array): void
  /** Extends leases: see `Duties.keepAlive`. */
  keepAlive(source: Source, id: number, leases: readonly number[]): void
  /** Answers a backup: see `Copies`. */
  copy(source: Source, id: number, bytes: Uint8Array): void
}

export class Answers {
  readonly #ports: AnswerPorts
  readonly #repair: PieceRepair

  constructor(ports: AnswerPorts) {
    this.#ports = ports
    this.#repair = new PieceRepair(ports)
  }

  answer(read: Read): void {
    try {
      this.#answer(read)
    } catch (error) {
      refuseFailed(read.source, read.id, error)
    }
  }

  /** Answers a read from the present state of this replica. The answer begins with the state's age. */
  answerLocally(source: Source, { id, query }: { readonly id: number; readonly query: Uint8Array }, age: Millis): void {
    if (this.#ports.machine.isClosed) {
      source.reply(id, REPLY.refused, CLOSED_SHARD)
      return
    }
    const writer = new ByteWriter()
    writer.f64(age)
    try {
      writer.raw(this.#ports.machine.query(query, source.scratch))
      source.reply(id, REPLY.answered, writer.take())
    } catch (error) {
      refuseFailed(source, id, error)
    }
  }

  /** Repairs a piece for a snapshot. Returns false, and never calls `done`, if the shard has no such piece. */
  mend({ upload, offset }: Piece, done: () => void): boolean {
    const writer = new ByteWriter()
    writer.u8(QUEUE_QUERY.piece)
    // A shard finds an upload without the name of its queue.
    encodePieceName(writer, '', upload, offset)
    const query = writer.copy()
    const lost = this.#ports.machine.lostPiece(query)
    if (lost !== undefined) this.#repair.mend(lost, query, done, true)
    return lost !== undefined
  }

  #answer({ source, id, operation, bytes }: Read): void {
    const { machine } = this.#ports
    if (machine.isClosed) {
      source.reply(id, REPLY.refused, CLOSED_SHARD)
      return
    }
    if (operation === OPERATION.keepAlive) {
      this.#ports.keepAlive(source, id, readLeases(bytes))
      return
    }
    if (operation === OPERATION.copy) {
      this.#ports.copy(source, id, bytes)
      return
    }
    this.#ports.asked(bytes)
    const answer = machine.query(bytes, source.scratch)
    const lost = answer[0] === STATUS.absent ? machine.lostPiece(bytes) : undefined
    if (lost === undefined) source.reply(id, REPLY.answered, answer)
    else this.#repair.mend(lost, bytes, () => source.reply(id, REPLY.answered, machine.query(bytes)))
  }
}

/**
 * Refuses a request that threw an error. The request has changed no state, so the group goes on. If it has failed to
 * execute buffered writes, their table throws at each later use. Rethrows a `TroupeError`.
 */
export function refuseFailed(source: ReplyTarget, id: number, error: unknown): void {
  if (isTroupeError(error)) throw error
  source.reply(
    id,
    REPLY.refused,
    refusal(
      'INTERNAL',
      `the node failed to answer this request, which is a bug in Troupe. Please report it: ${reasonOf(error)}`,
    ),
  )
}
