/** The flows of a queue of the memory driver, and how they learn that their children have ended. */

import type { EndOfChild, Sent } from '../../contract/contract.ts'
import { NO_RESULT } from '../../contract/convention/flow.ts'
import { readMessageId } from '../../contract/convention/message.ts'
import { deadChildError } from '../../native/format/command/child-error.ts'
import { type MemoryFlow, type MemoryMessage, sentAs } from './message.ts'

/** How a child has ended, for its flow. `instance` tells the flow from earlier ones with the same name. */
export interface ChildNews {
  readonly name: string
  readonly instance: number
  readonly child: number
  readonly end: EndOfChild
  /** Whether the flow fails without this child. */
  readonly isFatal: boolean
}

export class MemoryFlows {
  readonly #queue: string
  readonly #flows = new Map<string, MemoryFlow>()
  /** Tells a flow how its child has ended. `parent` is written as in `troupe-parent`. */
  readonly #tell: (parent: string, end: EndOfChild) => void

  constructor(queue: string, tell: (parent: string, end: EndOfChild) => void) {
    this.#queue = queue
    this.#tell = tell
  }

  find(name: string): Sent | undefined {
    const message = this.#flows.get(name)?.message
    return message === undefined ? undefined : sentAs(message.number, true)
  }

  /** Lets a flow wait for this number of children. */
  begin(name: string, instance: number, children: number): MemoryFlow {
    const flow: MemoryFlow = { name, instance, ends: Array.from<undefined>({ length: children }), message: undefined }
    this.#flows.set(name, flow)
    return flow
  }

  forget({ flow }: MemoryMessage): void {
    if (flow !== undefined && this.#flows.get(flow.name) === flow) this.#flows.delete(flow.name)
  }

  /** Stores how a child has ended. Returns the flow's message if the flow now continues, or fails. */
  note({ name, instance, child, end, isFatal }: ChildNews): MemoryMessage | undefined {
    const flow = this.#flows.get(name)
    if (flow?.instance !== instance || child >= flow.ends.length) return undefined
    const { ends, message } = flow
    const known = ends[child]
    const isAlive = message !== undefined && message.state !== 'dead'
    if (isFatal && end.state === 'dead') {
      if (known !== undefined || message?.state === 'dead') return undefined
      const { shard, number } = readMessageId(end.id, Number.POSITIVE_INFINITY)
      const error = end.lastError ?? new Uint8Array(0)
      const failure = deadChildError({ shard, queue: end.queue, id: number, death: end.death, error })
      message?.note(failure)
      return message
    }
    // A dead child that was redriven still counts while the flow waits for other children.
    const isRedriven = known?.state === 'dead' && end.state !== 'removed' && ends.includes(undefined)
    if (known !== undefined && !isRedriven) return undefined
    ends[child] = end
    return isAlive && !ends.includes(undefined) && message.dueAt === Number.POSITIVE_INFINITY ? message : undefined
  }

  tellDone(parents: readonly string[], result: Uint8Array = NO_RESULT): void {
    for (const parent of parents) this.#tell(parent, { state: 'done', result })
  }

  tellRemoved(parents: readonly string[]): void {
    for (const parent of parents) this.#tell(parent, { state: 'removed' })
  }

  tellDead({ id, death, lastError }: MemoryMessage, parents: readonly string[]): void {
    if (death === undefined) return
    for (const parent of parents) this.#tell(parent, { state: 'dead', queue: this.#queue, id, death, lastError })
  }
}
