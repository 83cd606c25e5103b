import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import { CHILD_RESULT_LIMIT_BYTES } from '../../../../base/limit.ts'
import { NO_RESULT, type Parent, parentOf } from '../../../../contract/convention/flow.ts'
import type { ChildLoss } from '../../../format/command/child-loss.ts'
import { parentsIn } from '../../../format/command/flow-parent.ts'
import type { DEATHS } from '../../../format/command/queue.ts'
import type { Messages } from './messages.ts'
import type { Results } from './results.ts'

/** Sends a flow, which may be in another shard, the news of its child. */
export interface ParentPorts {
  readonly arrive: (parent: Parent, result: Uint8Array) => void
  /**
   * Tells a flow that a child was lost.
   *
   * @param isFatal whether the flow dies too
   */
  readonly lose: (parent: Parent, loss: ChildLoss, isFatal: boolean) => void
}

/**
 * A message can have several parents: the flow in its header, and flows whose children were not sent because they had
 * the same deduplication id. For a log entry below level 3, `QueueState` calls none of these methods.
 */
export class Parents {
  readonly #queue: string
  readonly #messages: Messages
  readonly #results: Results
  readonly #ports: ParentPorts

  constructor(queue: string, messages: Messages, results: Results, ports: ParentPorts) {
    this.#queue = queue
    this.#messages = messages
    this.#results = results
    this.#ports = ports
  }

  /** Returns all flows that wait for a message, each in the form of a child's header. */
  of(slot: number): readonly string[] {
    return [...parentsIn(this.#messages.body(slot)), ...this.#others(slot)]
  }

  /** Tells further flows that the message is done. Its worker tells the flow in the message's header. */
  tellDone(slot: number): void {
    const parents = this.#others(slot)
    if (parents.length > 0) this.tellResult(parents, this.#messages.idOf(slot))
  }

  /** Tells flows the result of a message that is done. */
  tellResult(parents: readonly string[], id: number): void {
    const result = this.#results.get(id)?.value
    const fits = result !== undefined && result.length <= CHILD_RESULT_LIMIT_BYTES
    for (const parent of named(parents)) this.#ports.arrive(parent, fits ? result : NO_RESULT)
  }

  tellRemoved(parents: readonly string[], id: number): void {
    const loss = { queue: this.#queue, id, death: undefined, error: NO_BYTES }
    for (const parent of named(parents)) this.#ports.lose(parent, loss, false)
  }

  /**
   * Tells flows that the message is a dead letter. They may wait until it is redriven, but not if it was not done
   * within its `ttl`.
   */
  tellDead(parents: readonly string[], slot: number, death: (typeof DEATHS)[number]): void {
    const id = this.#messages.idOf(slot)
    const error = this.#messages.details.get(slot)?.lastError ?? NO_BYTES
    for (const parent of named(parents)) {
      if (parent.ifDead === 'wait' && death !== 'expired') continue
      this.#ports.lose(parent, { queue: this.#queue, id, death, error }, parent.ifDead === 'fail')
    }
  }

  #others(slot: number): readonly string[] {
    const { details } = this.#messages
    return details.size === 0 ? [] : (details.get(slot)?.parents ?? [])
  }
}

function named(parents: readonly string[]): readonly Parent[] {
  return parents.flatMap((header) => parentOf(header) ?? [])
}
