/** Drops the old records that each consumer group has committed. Groups lie in any shard, so the leader asks them all. */

import { pauseLength } from '../../../../base/backoff.ts'
import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { Millis, Timer } from '../../../../base/time.ts'
import { ANSWER_HEAD_BYTES, anonymousCommand, STATUS } from '../../../format/command/command.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Machine } from '../../machine/machine.ts'
import type { PartitionPlace } from '../../machine/table/leader-view.ts'
import type { LeaderPorts } from './leader-time.ts'
import type { ShardSender } from './outbox-relay.ts'

/** How many partitions one command names. */
const PAGE = 256
/** How long the answers about a page count. */
const TIMEOUT_MS: Millis = 5000
/** The pauses between the rounds grow while a group holds old records. */
const PAUSES = { firstMs: 1000, longestMs: 600_000 }

interface TrimmerPorts extends LeaderPorts {
  readonly machine: Machine
  readonly shards: ShardSender
}

export class Trimmer {
  readonly #ports: TrimmerPorts
  /** Runs during a round, and during the pause after it. */
  #timer: Timer | undefined
  #rounds = 0

  constructor(ports: TrimmerPorts) {
    this.#ports = ports
  }

  advance(): void {
    if (this.#timer !== undefined) return
    const { topics, migration } = this.#ports.machine.view
    if (topics.overdue.size === 0) this.#rounds = 0
    else if (this.#ports.isActive())
      this.#ask([...topics.overdue].filter(({ topic }) => !migration.barOf('topic', topic)))
  }

  stepDown(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Goes through the partitions, page by page. The round ends early if a shard does not answer. */
  #ask(left: PartitionPlace[]): void {
    const { shards } = this.#ports
    const page = left.splice(0, PAGE).map((place) => ({ ...place, before: Number.MAX_SAFE_INTEGER }))
    const pause = (): unknown => this.#after(pauseLength(PAUSES, this.#rounds++), () => this.advance())
    const timer = this.#after(page.length === 0 ? 0 : TIMEOUT_MS, pause)
    const commandOf = (kind: number): Uint8Array =>
      anonymousCommand(kind, (writer) => {
        for (const { topic, partition, before } of page) {
          writer.text(topic)
          writer.u32(partition)
          if (kind === TOPIC_COMMAND.trim) writer.u53(before)
        }
      })
    const awaited = new Set(Array(page.length === 0 ? 0 : shards.count()).keys())
    const reply = (shard: number, status: number, bytes: Uint8Array): void => {
      if (this.#timer !== timer || status !== REPLY.answered || bytes[0] !== STATUS.ok || !awaited.delete(shard)) return
      const lowest = new ByteReader(bytes, ANSWER_HEAD_BYTES)
      for (const each of page) each.before = Math.min(each.before, lowest.u53())
      if (awaited.size > 0 || !this.#ports.isActive()) return
      this.#ports.propose({ reply: () => {} }, 0, commandOf(TOPIC_COMMAND.trim))
      this.#ask(left)
    }
    const question = commandOf(TOPIC_COMMAND.committed)
    for (const shard of awaited) shards.send(shard, question, { reply }, shard)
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
