/** Sends a flow in one transaction with its children. Each child names the flow in a header. */

import { checkInteger } from '../../../base/argument.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { encodeHeaders, HEADERS_LIMIT_BYTES, type Headers, PARENT_HEADER } from '../../../base/binary/headers.ts'
import { TroupeError } from '../../../base/error.ts'
import { CHILDREN_LIMIT } from '../../../base/limit.ts'
import { randomId } from '../../../base/random.ts'
import type { CallOptions, EndOfChild, OutgoingFlow, OutgoingMessage } from '../../../contract/contract.ts'
import { headerOf } from '../../../contract/convention/flow.ts'
import { messageId } from '../../../contract/convention/message.ts'
import { nameFrom } from '../../../contract/convention/spread.ts'
import { decodeOutcomes, type EncodedOutcome, encodeOutcomesQuery } from '../../format/command/child-loss.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import {
  decodeChildren,
  encodeChildrenQuery,
  encodeContent,
  encodeFlowHead,
  type MessageName,
  QUEUE_COMMAND,
} from '../../format/command/queue.ts'
import type { Part } from '../../format/command/transaction.ts'
import { ASK, type Done, TRANSACTION } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { type Draft, type EffectParts, orderOf } from './effects.ts'
import type { QueueRuleBook, RuledQueue } from './rules.ts'
import { sendCommand } from './sending.ts'

/** The flow exists already, and nothing of this one was sent. It ends a commit like an error, but the call succeeds. */
class Exists {
  readonly done: Done

  constructor(done: Done) {
    this.done = done
  }
}

/** Sends a flow in a transaction. */
const START: Verb<Done | Exists> = {
  ...TRANSACTION,
  decode(bytes, operation) {
    const { status, revision } = decodeCommandReply(bytes)
    if (status !== 'conflict') return TRANSACTION.decode(bytes, operation as Operation<never>)
    return new Exists({ status: 'duplicate', revision, shard: operation.shard, receipt: operation.receipt })
  },
}

export interface FlowPorts {
  readonly router: Router
  readonly rules: QueueRuleBook
  readonly effects: EffectParts
}

export class Flows {
  readonly #ports: FlowPorts

  constructor(ports: FlowPorts) {
    this.#ports = ports
  }

  async send(flow: OutgoingFlow, options: CallOptions): Promise<Done> {
    const { router } = this.#ports
    const { children, message } = flow
    checkInteger('the number of children', children.length, 1, CHILDREN_LIMIT)
    await router.whenReady(options)
    const queue = await this.#ports.rules.current(flow.queue, options)
    const key = flow.isUnnamed === true ? this.#working(queue.name, flow.name) : flow.name
    const shard = router.shardOf(queue.name, queue.rules.single ? '' : message.key === '' ? key : message.key)
    return this.#submit(flow, queue, shard, options)
  }

  /** Returns this random key, or a similar one if its shard is down. */
  #working(queue: string, key: string): string {
    const { router } = this.#ports
    return nameFrom(key, (each) => router.isDown(router.shardOf(queue, each)))
  }

  async #submit(flow: OutgoingFlow, queue: RuledQueue, shard: number, options: CallOptions): Promise<Done> {
    const { router, rules, effects } = this.#ports
    const instance = randomId(router.random)
    // A random part tells this flow's children from those of an earlier flow of this name.
    const name = `${flow.name}\0${instance}`
    // The children are added in their order, so their queues are prepared together before that.
    await Promise.all(flow.children.map((child) => rules.current(child.queue, options)))
    const draft: Draft = { home: shard, parts: [], messages: [] }
    for (const [at, child] of flow.children.entries()) {
      const header = headerOf({ shard, queue: queue.name, flow: name, child: at, ifDead: child.ifDead })
      // The deduplication ids spread the children over the shards.
      const id = this.#working(child.queue.name, `${instance}#${at}`)
      const deduplication = child.message.deduplication ?? { id, mode: 'drop', window: 0 }
      const message = { ...child.message, headers: headersOf(child.message, header), deduplication }
      await effects.addSent(draft, { type: 'send', queue: child.queue, message }, at, options)
    }
    const encode = (writer: ByteWriter): void => {
      encodeFlowHead(writer, queue.name, name, flow.children.length)
      encodeContent(writer, sendCommand(queue, flow.message))
    }
    const [part, order] = [{ kind: QUEUE_COMMAND.startFlow, encode }, orderOf(queue, flow.message.key)]
    draft.parts.push(part)
    if (order !== undefined) draft.messages.push({ shard, part, order })
    const submit = async (parts: readonly Part[], call: CallOptions): Promise<Done> => {
      const answer = await router.submit(new Operation(START, { shard, value: router.bodies.transaction(parts) }), call)
      if (answer instanceof Exists) throw answer
      return answer
    }
    try {
      if (effects.isAtHome([], draft)) return await submit(draft.parts, options)
      return await effects.commits.commit(effects.commitOf([], draft), options, submit)
    } catch (error) {
      if (error instanceof Exists) return error.done
      throw error
    }
  }

  children(queue: string, place: Place, options: CallOptions): Promise<readonly (Uint8Array | undefined)[]> {
    return this.#all({ queue, id: place.number }, place.shard, options, {
      encode: encodeChildrenQuery,
      decode(answer) {
        const page = decodeChildren(answer)
        return page && { count: page.count, items: page.results }
      },
    })
  }

  async outcomes(queue: string, place: Place, options: CallOptions): Promise<readonly (EndOfChild | undefined)[]> {
    const all = await this.#all({ queue, id: place.number }, place.shard, options, {
      encode: encodeOutcomesQuery,
      decode(answer) {
        const page = decodeOutcomes(answer)
        return page && { count: page.count, items: page.outcomes }
      },
    })
    return all.map(endOf)
  }

  /** Reads the answer to a query about children page by page, because results may be large. */
  async #all<Item>(
    name: MessageName,
    shard: number,
    options: CallOptions,
    { encode, decode }: ChildQuery<Item>,
  ): Promise<readonly Item[]> {
    const { router } = this.#ports
    const all: Item[] = []
    for (;;) {
      const page = decode(await router.ask(ASK, shard, options, (writer) => encode(writer, name, all.length)))
      all.push(...(page?.items ?? []))
      if (all.length >= (page?.count ?? 0)) return all
    }
  }
}

export interface Place {
  readonly shard: number
  readonly number: number
}

/** A query for something about each child of a flow. */
interface ChildQuery<Item> {
  readonly encode: (writer: ByteWriter, name: MessageName, from: number) => void
  readonly decode: (answer: Uint8Array) => { readonly count: number; readonly items: readonly Item[] } | undefined
}

function endOf(outcome: EncodedOutcome): EndOfChild | undefined {
  if (outcome === undefined) return undefined
  if (outcome instanceof Uint8Array) return { state: 'done', result: outcome }
  const { death, queue, shard, id, error } = outcome
  if (death === undefined) return { state: 'removed' }
  return { state: 'dead', queue, id: messageId(shard, id), death, lastError: error.length === 0 ? undefined : error }
}

/** The headers of a child, with the one that names its flow. */
function headersOf({ headers }: OutgoingMessage, parent: string): Headers {
  const all = { ...headers, [PARENT_HEADER]: parent }
  const { length } = encodeHeaders(all)
  if (length <= HEADERS_LIMIT_BYTES) return all
  throw new TroupeError(
    'TOO_LARGE',
    `the headers of a flow's child may take at most ${HEADERS_LIMIT_BYTES} bytes with the flow's name, got ${length}`,
  )
}
