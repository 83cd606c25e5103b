/** The consumers of one queue in this shard, which take turns. */

import type { Consumer } from './consumer.ts'
import { DueTimer, type TimerPorts } from './timers.ts'

export class Rotation {
  readonly queue: string
  readonly consumers: Consumer[] = []
  isDirty = false
  /** The timer that fires when the queue's rate limit allows the next message. */
  readonly opening: DueTimer
  #turn = 0

  /** @param opened called when the queue's rate limit allows the next message */
  constructor(queue: string, ports: TimerPorts, opened: (rotation: Rotation) => void) {
    this.queue = queue
    this.opening = new DueTimer(ports, () => opened(this))
  }

  next(): Consumer | undefined {
    const { consumers } = this
    for (let tried = 0; tried < consumers.length; tried++) {
      this.#turn = (this.#turn + 1) % consumers.length
      const consumer = consumers[this.#turn]
      if (consumer?.hasRoom === true) return consumer
    }
    return undefined
  }

  /** Whether there is a consumer that is alive and not yet listed as waiting for room. */
  get wantsMore(): boolean {
    return this.consumers.some((consumer) => !consumer.isSilent && !consumer.allowance.isWaiting(consumer))
  }

  /** Lists the consumers as waiting, so that they get messages when they have room again. */
  wait(): void {
    for (const consumer of this.consumers) if (!consumer.isSilent) consumer.allowance.wait(consumer)
  }
}
