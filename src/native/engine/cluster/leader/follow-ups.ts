/** Sends the follow-ups of a shard's leases to other shards until those have executed them: see `BINDING_COMMAND`. */

import type { Millis, Timer } from '../../../../base/time.ts'
import { type Binding, followUpCommand, followUpsDoneCommand } from '../../../format/command/binding.ts'
import { STATUS } from '../../../format/command/command.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { LeaseView } from '../../machine/table/leader-view.ts'
import type { LeaderPorts } from './leader-time.ts'
import type { ShardSender } from './outbox-relay.ts'

/** How many follow-ups a round sends to one shard. A shard that does not answer leaves the follow-ups of the others alone. */
const MOST_FOR_SHARD = 512
/** How long a round waits for its answers. */
const TIMEOUT_MS: Millis = 1000
/** The pause after a round in which no follow-up has succeeded. */
const RETRY_DELAY_MS: Millis = 200
/** The results that end a follow-up. A deletion fails its condition if the key was written since. */
const FINAL: ReadonlySet<number | undefined> = new Set([STATUS.ok, STATUS.absent, STATUS.conflict, STATUS.malformed])

export interface FollowUpPorts extends LeaderPorts {
  readonly shards: ShardSender
  leases(): LeaseView
}

export class FollowUpRunner {
  readonly #ports: FollowUpPorts
  /** Runs during a round, and during the pause after it. */
  #timer: Timer | undefined
  /** The follow-ups that have succeeded and that no proposal has named yet. Late answers count too. */
  readonly #done = new Set<number>()

  constructor(ports: FollowUpPorts) {
    this.#ports = ports
  }

  advance(): void {
    const { followUps } = this.#ports.leases()
    if (followUps.size > 0 && this.#timer === undefined && this.#ports.isActive()) this.#round(followUps)
  }

  stepDown(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#done.clear()
  }

  #round(followUps: ReadonlyMap<number, Binding>): void {
    const chosen = this.#choose(followUps)
    const timer = this.#after(TIMEOUT_MS, () => this.#report())
    let awaited = chosen.length
    for (const { number, shard, followUp } of chosen) {
      const reply = (_id: number, status: number, bytes: Uint8Array): void => {
        if (status === REPLY.answered && FINAL.has(bytes[0])) this.#done.add(number)
        if (--awaited === 0 && this.#timer === timer) this.#after(0, () => this.#report())
      }
      this.#ports.shards.send(shard, followUpCommand(followUp), { reply }, 0)
    }
  }

  /** Finds the present shard of each follow-up, because keys move. */
  #choose(followUps: ReadonlyMap<number, Binding>): readonly { number: number; shard: number; followUp: Binding }[] {
    const counts = new Map<number, number>()
    const chosen = []
    for (const [number, followUp] of followUps) {
      const shard = followUp.lease === 0 ? this.#ports.shards.rangeShardOf(followUp.map, followUp.key) : followUp.home
      if (shard === undefined) continue
      const count = counts.get(shard) ?? 0
      counts.set(shard, count + 1)
      if (count < MOST_FOR_SHARD) chosen.push({ number, shard, followUp })
    }
    return chosen
  }

  #report(): void {
    const timer = this.#after(this.#done.size === 0 ? RETRY_DELAY_MS : TIMEOUT_MS, () => this.advance())
    if (this.#done.size === 0 || !this.#ports.isActive()) return
    const reply = (_id: number, status: number): void => {
      if (this.#timer === timer && status === REPLY.answered) this.#after(0, () => this.advance())
    }
    this.#ports.propose({ reply }, 0, followUpsDoneCommand([...this.#done]))
    this.#done.clear()
  }

  #after(pause: Millis, task: () => void): Timer {
    const { clock, scheduler } = this.#ports
    this.#timer?.cancel()
    this.#timer = scheduler.at(clock.now() + pause, () => {
      this.#timer = undefined
      task()
    })
    return this.#timer
  }
}
