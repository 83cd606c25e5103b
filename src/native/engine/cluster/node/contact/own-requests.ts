/** The requests that this node sends for itself, such as those of its groups, and the receivers of the replies. */

import { ByteReader, ByteWriter, NO_BYTES } from '../../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../../base/error.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { NO_SHARD, OPERATION, REPLY, type Request, readReply } from '../../../../format/wire/request.ts'
import type { Question } from '../../group/piece-repair.ts'
import { CLAIM_MS } from '../../leader/delivery-leases.ts'
import type { MemberRequest } from '../../member/request.ts'
import { Forwards } from '../../stream/forwards.ts'
import { type ReplyTarget, Source } from '../../stream/source.ts'
import type { NodeContext } from '../shared/context.ts'
import type { Leaders } from './leaders.ts'
import type { Transport } from './transport.ts'

/** A component of this node that waits for a reply. */
interface Waiter {
  readonly target: ReplyTarget
  readonly id: number
}

export class OwnRequests {
  /** The sources that have replies to send at the end of the turn of the event loop. The router adds its own. */
  readonly dirty: Source[] = []
  readonly source: Source = new Source(false, (view) => this.#receive(view.slice()), this.dirty)
  /** The requests that wait for other nodes, those of applications included. */
  readonly forwards: Forwards
  readonly #context: NodeContext
  readonly #waiters = new Map<number, Waiter>()
  #lastId = 0
  #unreadNotes = 0
  #noteSentAt: Millis = 0

  constructor(context: NodeContext, transport: Transport, leaders: Leaders) {
    this.#context = context
    this.forwards = new Forwards(
      (to, frame) => transport.sendForApplications(to, frame),
      (shard, asked, leader) => leaders.hintedForShard(shard, asked, leader),
    )
  }

  /** Sends a request to the leader of the meta group. The sender repeats it until it has taken effect. */
  tell(leader: NodeId, request: MemberRequest, missed?: () => void): void {
    const bytes = new TextEncoder().encode(JSON.stringify(request))
    const target: ReplyTarget = { reply: (_, status) => (status === REPLY.status ? undefined : missed?.()) }
    this.send(leader, { operation: OPERATION.members, shard: NO_SHARD, bytes }, target)
  }

  /** Queries another node's replica of a shard, however stale it is. */
  ask(node: NodeId, shard: number, { query, target, id }: Question): void {
    const writer = new ByteWriter(query.length + 8)
    writer.f64(Number.POSITIVE_INFINITY)
    writer.raw(query)
    this.send(node, { operation: OPERATION.localQuery, shard, bytes: writer.take() }, target, id)
  }

  /** Sends a handover note once. If it is lost, the next leader waits as after a crash. */
  sendHandoverNote(node: NodeId, shard: number, bytes: Uint8Array): void {
    this.#unreadNotes++
    this.#noteSentAt = this.#context.ports.clock.now()
    this.send(node, { operation: OPERATION.handoverNote, shard, bytes }, { reply: () => this.#unreadNotes-- })
  }

  /** Whether a stop could still cost a handover note: a peer that writes to a closed connection loses its unread data. */
  get hasUnreadNotes(): boolean {
    return this.#unreadNotes > 0 && this.#context.ports.clock.now() < this.#noteSentAt + CLAIM_MS
  }

  /** Sends a request that any node answers at once. */
  ping(node: NodeId, target: ReplyTarget): void {
    this.send(node, { operation: OPERATION.ping, shard: NO_SHARD, bytes: NO_BYTES }, target)
  }

  /** Remembers the receiver of a reply. Returns the id for this node's request. */
  await(target: ReplyTarget, id: number): number {
    this.#lastId = (this.#lastId + 1) >>> 0
    this.#waiters.set(this.#lastId, { target, id })
    return this.#lastId
  }

  /** Sends a request to a node. The target gets the reply under this id. */
  send(node: NodeId, request: Omit<Request, 'id'>, target: ReplyTarget, id = 0): void {
    this.forwards.forward(this.source, { ...request, id: this.await(target, id) }, node)
    this.#context.host.schedule()
  }

  #receive(frame: Uint8Array): boolean {
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) {
      const { id, status, bytes } = readReply(reader)
      const waiter = this.#waiters.get(id)
      this.#waiters.delete(id)
      this.#settle(waiter, status, bytes)
    }
    return true
  }

  /** Passes a reply to its receiver. A malformed one, which a faulty node may send, counts as a lost one. */
  #settle(waiter: Waiter | undefined, status: number, bytes: Uint8Array): void {
    try {
      waiter?.target.reply(waiter.id, status, bytes)
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      waiter?.target.reply(waiter.id, REPLY.leaderLost, NO_BYTES)
    }
  }
}
