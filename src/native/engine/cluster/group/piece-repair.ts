/** Repairs a piece of a large payload that this replica's disk has damaged, with the copy of another replica. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { STATUS } from '../../../format/command/command.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Machine } from '../../machine/machine.ts'
import type { Piece } from '../../machine/table/pieces.ts'
import type { ReplyTarget } from '../stream/source.ts'

/** A query for the replica of a peer, and the receiver of its reply. */
export interface Question {
  readonly query: Uint8Array
  readonly target: ReplyTarget
  readonly id: number
}

export interface PieceRepairPorts extends TimePorts {
  readonly machine: Pick<Machine, 'repairPiece'>
  peers(): readonly NodeId[]
  ask(to: NodeId, question: Question): void
  /** Called when a damaged piece was replaced with the copy of node `from`. */
  repaired(from: NodeId): void
}

/** How long to wait for a peer's answer. Then the next peer is asked, because this one may hang. */
const ANSWER_MS: Millis = 2000
/** For how long a repair in a hurry leaves out a peer that has not answered. */
const AVOID_MS: Millis = 30_000
/** How many damaged pieces are repaired at a time. At this limit, reads find any other damaged piece absent. */
const SEARCHES_LIMIT = 256

interface Search {
  readonly piece: Piece
  readonly query: Uint8Array
  /** The peers that were not asked for this piece yet. */
  readonly candidates: NodeId[]
  readonly waiting: (() => void)[]
  isHurried: boolean
  asked: { readonly id: number; readonly node: NodeId; readonly timer: Timer } | undefined
}

export class PieceRepair implements ReplyTarget {
  readonly #ports: PieceRepairPorts
  readonly #searches = new Map<string, Search>()
  /** When each peer last failed to answer in time. */
  readonly #silentAt = new Map<NodeId, Millis>()
  #questions = 0

  constructor(ports: PieceRepairPorts) {
    this.#ports = ports
  }

  /**
   * Calls `done` when the piece that `query` asks for is repaired, or when no peer has it.
   *
   * @param isHurried whether to leave out peers that seem to hang, which would delay each piece of a snapshot
   */
  repair(piece: Piece, query: Uint8Array, done: () => void, isHurried = false): void {
    const key = keyOf(piece)
    const known = this.#searches.get(key)
    if (known !== undefined) {
      known.waiting.push(done)
      known.isHurried &&= isHurried
    } else if (this.#searches.size >= SEARCHES_LIMIT) done()
    else {
      const search = {
        piece,
        query,
        candidates: [...this.#ports.peers()],
        waiting: [done],
        isHurried,
        asked: undefined,
      }
      this.#searches.set(key, search)
      this.#askNext(search)
    }
  }

  /** Handles a peer's reply: the age of its replica, then the answer of its state machine. */
  reply(id: number, status: number, bytes: Uint8Array): void {
    const search = [...this.#searches.values()].find(({ asked }) => asked?.id === id)
    if (search?.asked === undefined) return
    const { node, timer } = search.asked
    timer.cancel()
    if (status !== REPLY.answered || !this.#takes(search.piece, new ByteReader(bytes))) {
      this.#askNext(search)
      return
    }
    this.#ports.repaired(node)
    this.#end(search)
  }

  #takes(piece: Piece, answer: ByteReader): boolean {
    answer.f64()
    const isThere = answer.u8() === STATUS.ok
    answer.u53()
    return isThere && this.#ports.machine.repairPiece(piece, answer.raw(answer.remaining))
  }

  #askNext(search: Search): void {
    const { clock, scheduler } = this.#ports
    const node = this.#takeCandidate(search)
    if (node === undefined) {
      this.#end(search)
      return
    }
    const id = ++this.#questions
    const timer = scheduler.at(clock.now() + ANSWER_MS, () => {
      this.#silentAt.set(node, clock.now())
      this.#askNext(search)
    })
    search.asked = { id, node, timer }
    this.#ports.ask(node, { query: search.query, target: this, id })
  }

  /** Prefers peers that have not been silent lately. */
  #takeCandidate({ candidates, isHurried }: Search): NodeId | undefined {
    const now = this.#ports.clock.now()
    for (const [node, at] of this.#silentAt) if (now - at >= AVOID_MS) this.#silentAt.delete(node)
    const at = candidates.findIndex((node) => !this.#silentAt.has(node))
    if (at >= 0) return candidates.splice(at, 1)[0]
    return isHurried ? undefined : candidates.shift()
  }

  #end(search: Search): void {
    this.#searches.delete(keyOf(search.piece))
    for (const done of search.waiting) done()
  }
}

function keyOf({ upload, offset }: Piece): string {
  return `${upload} ${offset}`
}
