/** Checks flows, and gathers their children. A flow is a message that is delivered when its children are done. */

import { badArgument, checkChoice, checkInteger, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import { CHILD_HEADER, encodeHeaders, FLOW_HEADER, HEADERS_LIMIT_BYTES } from '../../base/binary/headers.ts'
import type { Duration } from '../../base/duration.ts'
import { TroupeError } from '../../base/error.ts'
import { CHILDREN_LIMIT } from '../../base/limit.ts'
import type { ValueCodec } from '../../base/value/codec.ts'
import { checkTotal } from '../../base/value/value-size.ts'
import type {
  DeathReason,
  EndOfChild,
  Flows,
  IfDead,
  OutgoingChild,
  OutgoingFlow,
  OutgoingMessage,
} from '../../contract/contract.ts'
import { headerOf, outlineHeader } from '../../contract/convention/flow.ts'
import { checkBound } from '../data/key.ts'
import { bytesOf } from '../data/schema.ts'
import { decodeFailure, type FailureRecord } from './failure-record.ts'
import { keptResult } from './lost-result.ts'
import { checkDueInTime, outgoingMessage, SEND_OPTIONS } from './outgoing.ts'
import type { MessageParts } from './parts.ts'
import type { QueueDefinition, SendOptions } from './queue.ts'

/** The most bytes of a flow's name. Each child carries the name. */
const NAME_LIMIT_BYTES = 2048
/** The room that a flow's headers keep for the trace context. */
const TRACE_BYTES = 1024

/** Options of a flow: those of a message, except the ones for its time and its deduplication. */
export interface FlowOptions extends Omit<SendOptions, 'delay' | 'at' | 'deduplicate' | 'fence'> {
  /**
   * The name of the flow, unique in its queue and at most 2,048 bytes. Sending a flow again with the same name changes
   * nothing while the first one exists. Default: a random name.
   */
  readonly name?: string
}

/** Options of a flow's child. */
export interface FlowChildOptions extends SendOptions {
  /**
   * The reaction of the flow if this child becomes a dead letter. `'wait'` (the default): the flow waits until the
   * child is redriven and done, or deleted. `'continue'`: the flow runs without the child, once the others have ended.
   * `'fail'`: the flow becomes a dead letter too, with an error that names the child. If the child's `ttl` is over,
   * `'wait'` means `'continue'`.
   */
  readonly ifDead?: IfDead
}

/**
 * How a child of a flow has ended. `'done'`: it was handled; `result` is undefined if its handler left none. `'dead'`:
 * it became a dead letter. `'removed'`: it was removed, purged, or moved to another queue.
 */
export type ChildOutcome =
  | { readonly state: 'done'; readonly result: unknown }
  | {
      readonly state: 'dead'
      /** The queue of the child, with its placement. */
      readonly queue: string
      readonly id: string
      readonly death: DeathReason
      readonly lastError: FailureRecord | undefined
    }
  | { readonly state: 'removed' }

const CHILD_OPTIONS: ReadonlySet<string> = new Set([...SEND_OPTIONS, 'ifDead'])
const IF_DEAD: readonly IfDead[] = ['wait', 'continue', 'fail']

/** Adds children to a flow, 1 to 1,000 in all. Their results have the same order. */
export interface FlowChildren {
  send<Value, Input>(this: void, queue: QueueDefinition<Value, Input>, value: Input, options?: FlowChildOptions): void
}

export function checkFlowName(name: string): void {
  if (typeof name !== 'string' || name === '') {
    throw badArgument('the name of a flow', 'a string of at least 1 character', name)
  }
  checkBound('the name of a flow', name)
  const { length } = new TextEncoder().encode(name)
  if (length > NAME_LIMIT_BYTES)
    throw new TroupeError('TOO_LARGE', `the name of a flow must have at most ${NAME_LIMIT_BYTES} bytes, got ${length}`)
}

export class ChildList implements FlowChildren {
  readonly #parts: Pick<MessageParts, 'codec' | 'clock'>
  readonly #ttl: Duration | undefined
  readonly #children: Promise<OutgoingChild>[] = []
  #bytes = 0

  /** @param ttl the time to live of the flow */
  constructor(parts: Pick<MessageParts, 'codec' | 'clock'>, ttl: Duration | undefined) {
    this.#parts = parts
    this.#ttl = ttl
  }

  get send(): FlowChildren['send'] {
    return (queue, value, options = {}) => this.#add(queue, value, options)
  }

  async all(): Promise<OutgoingFlow['children']> {
    checkInteger('the number of children', this.#children.length, 1, CHILDREN_LIMIT)
    return Promise.all(this.#children)
  }

  #add<Value, Input>(queue: QueueDefinition<Value, Input>, value: Input, given: FlowChildOptions): void {
    refuseUnknownOptions('the child of a flow', given, CHILD_OPTIONS)
    const { ifDead = 'wait', ...options } = given
    checkChoice('ifDead', ifDead, IF_DEAD)
    if (options.fence !== undefined) throw invalidArgument('a child of a flow cannot have a `fence`: leave it out')
    checkInteger('the number of children', this.#children.length + 1, 1, CHILDREN_LIMIT)
    const { codec } = this.#parts
    checkDueInTime(options, this.#parts)
    if (this.#ttl !== undefined) checkDueInTime({ ...options, ttl: this.#ttl }, this.#parts, "the flow's `ttl`")
    const message = outgoingMessage(queue, value, options, codec.for(queue))
    const { name, rules } = queue
    const child = (sent: Awaited<typeof message>): OutgoingChild => ({ queue: { name, rules }, message: sent, ifDead })
    const added = message instanceof Promise ? message.then(child) : Promise.resolve(child(message))
    // Mark a rejection as handled until `all` awaits this promise.
    added.catch(() => undefined)
    this.#bytes = checkTotal('a flow', this.#bytes + bytesOf(message, value))
    this.#children.push(added)
  }
}

/** Adds the headers by which tools find the children of a flow, and the flow of a child that may die without it. */
export function outlined(flow: OutgoingFlow): OutgoingFlow {
  const { name, queue, message, children } = flow
  const outline = outlineHeader({ name, queues: children.map((child) => child.queue.name) })
  const marked = children.map((each, child) => {
    if (each.ifDead === 'wait' && each.message.ttl === Number.POSITIVE_INFINITY) return each
    const parent = headerOf({ shard: 0, child, flow: name, queue: queue.name })
    // The driver adds a header of the same size.
    return { ...each, message: withHeader(each.message, CHILD_HEADER, parent, 3 * parent.length) }
  })
  return { ...flow, message: withHeader(message, FLOW_HEADER, outline, 0), children: marked }
}

/** Adds a header if it fits. */
function withHeader(message: OutgoingMessage, name: string, text: string, reserve: number): OutgoingMessage {
  const headers = { ...message.headers, [name]: text }
  const room = HEADERS_LIMIT_BYTES - TRACE_BYTES - reserve
  return text.length <= room && encodeHeaders(headers).length <= room ? { ...message, headers } : message
}

/** Refuses children whose `ifDead` the driver would ignore. */
export function checkIfDead(flows: Flows, children: readonly OutgoingChild[]): void {
  const other = children.find(({ ifDead }) => ifDead !== 'wait')
  if ('outcomes' in flows || other === undefined) return
  throw new TroupeError('UNSUPPORTED', `the driver does not support \`ifDead: '${other.ifDead}'\`: leave it out`)
}

/**
 * Describes how a child has ended.
 *
 * @param end undefined only if the child was redriven in a way that this version does not know
 */
export function outcomeOf(end: EndOfChild | undefined, codec: Pick<ValueCodec, 'decode'>): ChildOutcome {
  if (end === undefined || end.state === 'removed') return { state: 'removed' }
  if (end.state === 'done') return { state: 'done', result: keptResult(codec.decode(end.result)) }
  return { ...end, lastError: decodeFailure(end.lastError) }
}

/** Returns the result of the child at this index, or throws why it has none. */
export function resultOf(child: ChildOutcome, at: number): unknown {
  if (child.state === 'done') return child.result
  const isDead = child.state === 'dead'
  throw new TroupeError(
    isDead ? 'DEAD_LETTER' : 'NOT_FOUND',
    `child ${at} of the flow has no result, because it ${isDead ? `is a dead letter (${child.death})` : 'was removed'}: call \`context.childOutcomes\` to go on without it`,
  )
}
