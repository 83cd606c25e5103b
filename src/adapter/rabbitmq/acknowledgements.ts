/**
 * Gathers the acknowledgements of a channel in one turn of the event loop, because one frame can acknowledge all
 * messages up to a delivery tag.
 */

import { setImmediate } from 'node:timers'
import type { Channel } from 'rabbitmq-client'
import { staleDelivery } from '../../contract/errors.ts'

export interface AcknowledgementPorts {
  readonly channel: Pick<Channel, 'active' | 'basicAck'>
  /** Returns the lowest delivery tag that is not settled; Infinity if there is none. */
  readonly oldestHeld: () => number
  /** Resolves when the frames of this turn of the event loop have left. */
  readonly gather: () => Promise<void> | undefined
}

export class Acknowledgements {
  readonly #ports: AcknowledgementPorts
  readonly #tags: number[] = []
  #sent: Promise<void> | undefined
  #resolve: (sent: Promise<void>) => void = () => {}

  constructor(ports: AcknowledgementPorts) {
    this.#ports = ports
  }

  /** Resolves when the acknowledgement has left. Rejects with `FENCED` if the channel has closed before. */
  add(deliveryTag: number): Promise<void> {
    this.#tags.push(deliveryTag)
    this.#sent ??= new Promise((resolve) => {
      this.#resolve = resolve
      setImmediate(() => this.flush())
    })
    return this.#sent
  }

  flush(): void {
    if (this.#sent === undefined) return
    this.#sent = undefined
    this.#resolve(this.#send(this.#tags.splice(0)))
  }

  async #send(tags: readonly number[]): Promise<void> {
    const { channel, oldestHeld, gather } = this.#ports
    if (!channel.active) throw staleDelivery(`${tags[0]}`)
    const sent = gather()
    const oldest = oldestHeld()
    let upTo = 0
    for (const deliveryTag of tags) {
      if (deliveryTag < oldest) upTo = Math.max(upTo, deliveryTag)
      else channel.basicAck({ deliveryTag })
    }
    if (upTo > 0) channel.basicAck({ deliveryTag: upTo, multiple: true })
    await sent
  }
}
