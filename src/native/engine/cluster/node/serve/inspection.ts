/** Answers questions of people and tools about this node, and forwards questions about other nodes. */

import { ByteReader } from '../../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../../base/error.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis, TimePorts } from '../../../../../base/time.ts'
import { redactError } from '../../../../../telemetry/log/redact.ts'
import type { NodeFacts, NodeQuestion } from '../../../../../telemetry/node/facts.ts'
import { readQuestion } from '../../../../../telemetry/node/question.ts'
import { REPLY, type Request } from '../../../../format/wire/request.ts'
import { refusal, refusalOf } from '../../stream/refusal.ts'
import type { ReplyTarget, Source } from '../../stream/source.ts'
import { Activity } from './activity.ts'

/** How long to wait for a peer when round trips are measured. A peer that is slower has no round-trip time. */
const PATIENCE_MS: Millis = 500
const NOTHING = new TextEncoder().encode('null')
const UNSUPPORTED = refusal('UNSUPPORTED', 'the node gives no information about itself: ask about another one')

/** The facts that the node measures by itself; those of its process come from the platform. */
export type Measured = Pick<NodeFacts, 'roundTrips' | 'busyKeys' | 'shardRates' | 'redrives'>

/**
 * Answers a question about the node on which it runs, with anything that JSON can express. It may throw an error, or
 * pass one to `fail` later: either refuses the question.
 */
export type AnswerQuestion = (
  question: NodeQuestion,
  reply: (answer: unknown) => void,
  fail: (error: unknown) => void,
) => void

export interface InspectionPorts extends TimePorts {
  readonly self: NodeId
  members(): readonly NodeId[]
  isReachable(node: NodeId): boolean
  /** Sends another node a request that any node answers at once. */
  ping(node: NodeId, target: ReplyTarget): void
  forward(source: Source, request: Request, node: NodeId): void
  /** Makes sure that replies are sent at the end of this turn of the event loop. */
  readonly schedule: () => void
  /** Answers questions about this node. Undefined where nobody can answer, as in tests. */
  readonly answer: AnswerQuestion | undefined
}

export class Inspection {
  readonly activity: Activity
  readonly #ports: InspectionPorts

  constructor(ports: InspectionPorts) {
    this.#ports = ports
    this.activity = new Activity(ports.clock)
  }

  /**
   * Handles a question. The request names a node, or `''` for this one. A node that is out of reach has the answer
   * null.
   */
  answer(source: Source, request: Request): void {
    const { self, answer, schedule } = this.#ports
    const reader = new ByteReader(request.bytes)
    const node = reader.text() as NodeId
    if (node !== self && node !== '') {
      if (!source.isPeer && this.#ports.isReachable(node)) this.#ports.forward(source, request, node)
      else source.reply(request.id, REPLY.status, NOTHING)
    } else if (answer === undefined) source.reply(request.id, REPLY.refused, UNSUPPORTED)
    else {
      const fail = (error: unknown): void => {
        source.reply(request.id, REPLY.refused, isTroupeError(error) ? refusalOf(error) : faultOf(error))
        schedule()
      }
      const reply = (found: unknown): void => {
        source.reply(request.id, REPLY.status, new TextEncoder().encode(JSON.stringify(found)))
        schedule()
      }
      try {
        answer(readQuestion(reader.raw(reader.remaining)), reply, fail)
      } catch (error) {
        fail(error)
      }
    }
  }

  /** Measures round trips to the other nodes, and for `sampleMs` the calls of keys. */
  measure(sampleMs: Millis, done: (measured: Measured) => void): void {
    const { clock, scheduler, self } = this.#ports
    const finish = sampleMs > 0 ? this.activity.sample() : () => ({ busyKeys: [] })
    const roundTrips: Record<string, Millis | undefined> = {}
    const peers = this.#ports.members().filter((node) => node !== self)
    let missing = peers.filter((node) => this.#ports.isReachable(node)).length
    let isSampled = false
    let hasEnded = false
    const end = (): void => {
      if (hasEnded) return
      hasEnded = true
      timer.cancel()
      done({ roundTrips, ...finish(), redrives: this.activity.redrives })
    }
    const began = clock.now()
    const timer = scheduler.at(began + Math.max(PATIENCE_MS, sampleMs), end)
    for (const node of peers) {
      roundTrips[node] = undefined
      if (!this.#ports.isReachable(node)) continue
      const reply = (_id: number, status: number): void => {
        missing--
        if (status === REPLY.answered) roundTrips[node] = clock.now() - began
        if (missing === 0 && isSampled) end()
      }
      this.#ports.ping(node, { reply })
    }
    scheduler.at(began + sampleMs, () => {
      isSampled = true
      if (missing === 0) end()
    })
  }
}

/** Refuses a question because of a bug in the node, which otherwise goes on. */
function faultOf(error: unknown): Uint8Array {
  return refusal('INTERNAL', `the node failed to answer the question: please report this bug (${redactError(error)})`)
}
