/** Finds a flow and its children. An engine keeps only how children have ended, so the others are searched in their queues. */

import { type ChildOutcome, outcomeOf } from '../../../api/message/flow.ts'
import type { FinishedMessage, HistoryOptions } from '../../../api/message/history.ts'
import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { storageOf } from '../../../api/runtime/open-troupe.ts'
import { defined } from '../../../base/argument.ts'
import { CHILD_HEADER, FLOW_HEADER, PARENT_HEADER } from '../../../base/binary/headers.ts'
import { ignoring } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions, EndOfChild } from '../../../contract/contract.ts'
import { outlineOf, type Parent, parentOf } from '../../../contract/convention/flow.ts'
import { Namespace } from '../../../contract/convention/namespace.ts'
import { notFound, queueNamed } from '../../operation/dataset.ts'
import type { ChildItem, FlowAnswer } from '../schema/answer/queues.ts'
import { errorItem } from '../schema/message.ts'
import { cutValue } from '../schema/run.ts'
import { peekListed } from './messages.ts'
import type { Services } from './services.ts'

/** How long a request searches in each state of each queue, and in all. */
const STATE_MS: Millis = 500
const LONGEST_MS: Millis = 3000
/** A child that is older than its flow by more than clocks differ belongs to an earlier flow with the same name. */
const SKEW_MS: Millis = 5000
const RESULT_CHARACTERS = 100

interface Asked {
  readonly options: CallOptions
  readonly payloads: boolean
  readonly mayRead: (queue: string) => boolean
}

export class FlowTree {
  readonly #services: Services
  readonly #asked: Asked
  readonly #end: Millis

  constructor(services: Services, asked: Asked) {
    this.#services = services
    this.#asked = asked
    this.#end = services.clock.now() + LONGEST_MS
  }

  /** Describes the flow that a message is, or whose child it is. */
  async around(queue: string, message: InspectedQueueMessage): Promise<FlowAnswer> {
    const parent = this.#parentOf(message)
    if (parent === undefined) return this.#below(queue, message)
    for await (const flow of this.#search(parent.queue, ['delayed', 'leased', 'dead', 'waiting']))
      if (this.#isChild(message, parent.queue, flow)) return this.#below(parent.queue, flow)
    const flow = await this.#finished(parent.queue, { filter: (entry) => this.#isChild(message, parent.queue, entry) })
    if (flow !== undefined) return this.#belowFinished(parent.queue, flow)
    const children = [this.#found(queue, message)]
    return { queue: parent.queue, name: parent.flow, state: 'gone', children, isPartial: true }
  }

  /** Describes a flow that only the history of its queue still has. */
  async ended(queue: string, id: string): Promise<FlowAnswer | undefined> {
    const flow = await this.#finished(queue, { id })
    return flow && this.#belowFinished(queue, flow)
  }

  async #finished(queue: string, search: Pick<HistoryOptions, 'id' | 'filter'>): Promise<FinishedMessage | undefined> {
    if (!this.#asked.mayRead(queue)) return undefined
    const options = { ...this.#asked.options, ...search, state: 'completed', limit: 1 } as const
    const read = async () => Array.fromAsync(this.#services.troupe.queue(queueNamed(queue)).history(options))
    const [entry] = (await read().catch(ignoring('NOT_FOUND', 'UNSUPPORTED'))) ?? []
    return entry?.headers[FLOW_HEADER] === undefined ? undefined : entry
  }

  /** The outcomes of the children have gone with their flow, but dead letters stay. */
  async #belowFinished(queue: string, flow: FinishedMessage): Promise<FlowAnswer> {
    const { name, queues = [] } = outlineOf(flow.headers[FLOW_HEADER]) ?? {}
    const children: ChildItem[] = []
    for (const childQueue of new Set(queues))
      for await (const message of this.#search(childQueue, ['dead']))
        if (this.#isChild(message, queue, flow)) children.push(this.#found(childQueue, message))
    return { queue, id: flow.id, state: 'done', ...defined({ name }), children, isPartial: true }
  }

  #found(queue: string, message: InspectedQueueMessage): ChildItem {
    const { id, key, state, attempts, lastError } = message
    const number = (this.#parentOf(message)?.child ?? 0) + 1
    return { queue, id, number, key, state, attempts, ...errorItem(lastError, this.#asked.payloads) }
  }

  async #below(queue: string, flow: InspectedQueueMessage): Promise<FlowAnswer> {
    const outcomes = await this.#outcomes(queue, flow.id)
    if (outcomes.length === 0) throw notFound(`message ${flow.id} is no flow, and no child of one`)
    const { name, queues = [] } = outlineOf(flow.headers[FLOW_HEADER]) ?? {}
    const children = outcomes.map((outcome, at) => this.#ended(outcome, queues[at] ?? queues[0]))
    const isOpen = (child: ChildItem | undefined): boolean => child?.state === 'unknown'
    for (const childQueue of new Set(queues)) {
      const isMissing = (): boolean => children.some((child) => isOpen(child) && child.queue === childQueue)
      if (!isMissing()) continue
      for await (const message of this.#search(childQueue, ['leased', 'dead', 'delayed', 'waiting'])) {
        const at = this.#parentOf(message)?.child ?? -1
        if (!isOpen(children[at]) || !this.#isChild(message, queue, flow)) continue
        children[at] = this.#found(childQueue, message)
        if (!isMissing()) break
      }
    }
    return { queue, id: flow.id, state: flow.state, ...defined({ name }), children }
  }

  async #outcomes(queue: string, id: string): Promise<readonly (ChildOutcome | undefined)[]> {
    const { driver, codec } = storageOf(this.#services.troupe)
    const { options } = this.#asked
    const ends: readonly (EndOfChild | undefined)[] =
      (await driver.flows.outcomes?.(queue, id, options)) ??
      (await driver.flows.children(queue, id, options)).map((result) => result && { state: 'done', result })
    return ends.map((end) => end && outcomeOf(end, codec))
  }

  #ended(outcome: ChildOutcome | undefined, queue: string | undefined): ChildItem {
    const { payloads, mayRead } = this.#asked
    if (outcome?.state === 'dead' && mayRead(outcome.queue))
      return { state: 'dead', queue: outcome.queue, id: outcome.id, ...errorItem(outcome.lastError, payloads) }
    const result = outcome?.state === 'done' && payloads && cutValue(outcome.result, RESULT_CHARACTERS)
    return { state: outcome?.state ?? 'unknown', ...defined({ queue }), ...result }
  }

  #isChild(
    child: InspectedQueueMessage,
    queue: string,
    flow: Pick<FinishedMessage, 'headers' | 'sentAt'> & { readonly finishedAt?: number },
  ): boolean {
    const parent = this.#parentOf(child)
    const isNamed = parent?.queue === queue && parent.flow === outlineOf(flow.headers[FLOW_HEADER])?.name
    return (
      isNamed && child.sentAt >= flow.sentAt - SKEW_MS && child.sentAt <= (flow.finishedAt ?? child.sentAt) + SKEW_MS
    )
  }

  /** Returns the flow of a child with the names that the application uses. Engines add to both. */
  #parentOf({ headers }: InspectedQueueMessage): Parent | undefined {
    const header = headers[PARENT_HEADER] ?? headers[CHILD_HEADER]
    const parent = header === undefined ? undefined : parentOf(header)
    if (parent === undefined) return undefined
    const queue = new Namespace(this.#services.namespace).own(parent.queue) ?? parent.queue
    return { ...parent, queue, flow: parent.flow.replace(/\0\d+$/, '') }
  }

  async *#search(
    name: string,
    states: readonly ('waiting' | 'delayed' | 'leased' | 'dead')[],
  ): AsyncGenerator<InspectedQueueMessage> {
    const { troupe, clock } = this.#services
    for (const state of this.#asked.mayRead(name) ? states : []) {
      if (clock.now() >= this.#end) return
      const end = clock.now() + STATE_MS
      for await (const message of peekListed(troupe.queue(queueNamed(name)), { ...this.#asked.options, state })) {
        yield message
        if (clock.now() >= end) break
      }
    }
  }
}
