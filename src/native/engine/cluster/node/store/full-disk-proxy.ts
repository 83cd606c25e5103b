/**
 * A node with a full disk can neither store the writes of eventually consistent maps nor keep up with those of others.
 * So it passes its programs' calls to one other member, until it has caught up with that member.
 */

import { BufferView } from '../../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { readEventualRequest } from '../../../../format/wire/eventual.ts'
import { OPERATION, REPLY, type Request } from '../../../../format/wire/request.ts'
import { readPlainWrite } from '../../../protocol/eventual/plain-write.ts'
import { type EventualMaps, keyOf } from '../../eventual/eventual-maps.ts'
import type { Groups } from '../../group/groups.ts'
import { staying } from '../../member/plan.ts'
import { refusal } from '../../stream/refusal.ts'
import type { ReplyTarget, Source } from '../../stream/source.ts'
import type { OwnRequests } from '../contact/own-requests.ts'
import type { Readiness } from '../contact/readiness.ts'
import type { Transport } from '../contact/transport.ts'
import type { PartPorts } from '../shared/context.ts'

interface ProxyParts {
  readonly transport: Transport
  readonly groups: Groups
  readonly readiness: Readiness
  readonly requests: OwnRequests
  readonly eventual: EventualMaps
}

const PASSED_ON = "this node's disk is full, and the member that takes its writes"
const LOST = refusal('OUTCOME_UNKNOWN', `${PASSED_ON} has not answered: read the key to find out what has happened`)
const CONGESTED = refusal('OVERLOADED', `${PASSED_ON} is busy: slow down and try again`)
const ASIDE = refusal('UNREACHABLE', 'this node misses changes, because its disk is full: watch again')

export class FullDiskProxy {
  readonly #ports: PartPorts
  readonly #parts: ProxyParts
  #node: NodeId | undefined
  /** When this node last left out changes of others; undefined once it has got them. */
  #missedAt: Millis | undefined
  /** The keys with writes under way. Their next writes go to the same node, to stay in order (decision 59). */
  readonly #pipelines = new Map<string, { readonly node: NodeId; writes: number }>()

  constructor(ports: PartPorts, parts: ProxyParts) {
    this.#ports = ports
    this.#parts = parts
  }

  get isBehind(): boolean {
    return this.#missedAt !== undefined
  }

  /** Notes that the disk had no room for changes of another node. */
  missed(): void {
    this.#missedAt = this.#ports.clock.now()
    if (this.#choose() !== undefined) this.#parts.eventual.watches.end(ASIDE)
  }

  review(): void {
    if (this.#missedAt === undefined) return
    const node = this.#choose()
    const sources = node === undefined ? this.#others : [node]
    if (this.#parts.eventual.isConfirmedBy(sources, this.#missedAt)) this.#missedAt = undefined
  }

  /**
   * Passes a request on. Returns false if this node must answer it.
   *
   * @param inner the request without its fencing token
   */
  takes(source: Source, request: Request, inner: Request): boolean {
    const isAside = this.isBehind || this.#ports.isDiskFull()
    if (source.isPeer || (!isAside && this.#pipelines.size === 0)) return false
    const { requests } = this.#parts
    const isWatch = inner.operation === OPERATION.eventualWatch
    const call = isWatch ? undefined : readEventualRequest(inner.bytes, new BufferView(), readPlainWrite)
    const key = call?.type === 'load' ? call.map : call && keyOf(call)
    const pipeline = key === undefined ? undefined : this.#pipelines.get(key)
    const node = pipeline?.node ?? (isAside ? this.#choose() : undefined)
    if (node === undefined) return false
    if (key === undefined) requests.forwards.forward(source, request, node)
    else requests.send(node, request, this.#join(key, node, source), request.id)
    return true
  }

  /** Adds a write to its pipeline. Its reply never lets the client repeat it, which could count twice or change the order. */
  #join(key: string, node: NodeId, source: Source): ReplyTarget {
    const pipeline = this.#pipelines.get(key) ?? { node, writes: 0 }
    this.#pipelines.set(key, pipeline)
    pipeline.writes++
    return {
      reply: (id, status, bytes) => {
        if (--pipeline.writes === 0) this.#pipelines.delete(key)
        if (status === REPLY.leaderLost) source.reply(id, REPLY.refused, LOST)
        else if (status === REPLY.notLeader) source.reply(id, REPLY.refused, CONGESTED)
        else source.reply(id, status, bytes)
      },
    }
  }

  /** Keeps the same member as long as possible, so that programs read their own writes. A full one can still serve reads. */
  #choose(): NodeId | undefined {
    const { readiness } = this.#parts
    const current = this.#others.filter((node) => !readiness.isBehind(node))
    const roomy = current.filter((node) => !readiness.standsAside(node))
    const able = roomy.length === 0 && this.isBehind ? current : roomy
    const lasting = able.filter((node) => !readiness.has('drained', node))
    const nodes = lasting.length > 0 ? lasting : able
    if (this.#node === undefined || !nodes.includes(this.#node))
      this.#node = nodes.find((node) => readiness.isReady(node)) ?? nodes[0]
    return this.#node
  }

  get #others(): readonly NodeId[] {
    const { groups, transport } = this.#parts
    const isNear = (node: NodeId): boolean => transport.isUp(node) && transport.liveness.isInContact(node)
    return staying(groups.memberList).filter((node) => node !== this.#ports.self && isNear(node))
  }
}
