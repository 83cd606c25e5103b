/** Measures a node's log: its entries and bytes, and how long they wait for the disk. */

import type { GroupId } from '../../base/identity.ts'
import type { Clock, Millis } from '../../base/time.ts'
import type { LogDevice } from '../../native/engine/host/log-device.ts'
import type { LogPosition } from '../../native/engine/protocol/core.ts'
import type { RaftWrite } from '../../native/engine/protocol/raft/message.ts'
import type { Meter, Meters } from '../../telemetry/metric/meters.ts'

export class MeteredLog implements LogDevice {
  readonly recovered: LogDevice['recovered']
  readonly room: LogDevice['room']
  readonly #log: LogDevice
  readonly #clock: Clock
  readonly #entries: Meter
  readonly #bytes: Meter
  readonly #append: Meter
  readonly #sync: Meter
  /** When the oldest write that waits for a commit was added. */
  #stagedAt: Millis | undefined

  constructor(log: LogDevice, meters: Meters, clock: Clock) {
    this.#log = log
    this.recovered = log.recovered
    this.room = log.room
    this.#clock = clock
    this.#entries = meters.fixed('troupe_log_entries_total')
    this.#bytes = meters.fixed('troupe_log_bytes_total')
    this.#append = meters.fixed('troupe_log_stage_duration_seconds', ['append'])
    this.#sync = meters.fixed('troupe_log_stage_duration_seconds', ['sync'])
  }

  get isDirty(): boolean {
    return this.#log.isDirty
  }

  stage(group: GroupId, write: RaftWrite): void {
    this.#stagedAt ??= this.#clock.now()
    if (write.type === 'entries') {
      this.#entries.add(write.entries.length)
      let bytes = 0
      for (const { payload } of write.entries) bytes += payload.length
      this.#bytes.add(bytes)
    }
    this.#log.stage(group, write)
  }

  commit(done: (error: Error | undefined) => void): void {
    const stagedAt = this.#stagedAt
    // A commit without writes only marks how far the log is durable.
    if (stagedAt === undefined) {
      this.#log.commit(done)
      return
    }
    this.#stagedAt = undefined
    const begun = this.#clock.now()
    this.#append.record(begun - stagedAt)
    this.#log.commit((error) => {
      this.#sync.record(this.#clock.now() - begun)
      done(error)
    })
  }

  whenDurable(task: () => void): void {
    this.#log.whenDurable(task)
  }

  entries(group: GroupId, range: Parameters<LogDevice['entries']>[1]): ReturnType<LogDevice['entries']> {
    return this.#log.entries(group, range)
  }

  compact(group: GroupId, upTo: LogPosition): void {
    this.#log.compact(group, upTo)
  }

  verify(group: GroupId, from: number, bytes: number): number {
    return this.#log.verify(group, from, bytes)
  }

  stored(group: GroupId): ReturnType<LogDevice['stored']> {
    return this.#log.stored(group)
  }

  chainAt(group: GroupId, index: number): number | undefined {
    return this.#log.chainAt(group, index)
  }

  review(now: Millis): void {
    this.#log.review?.(now)
  }

  groupsToCompact(wastedBytes?: number): readonly GroupId[] {
    return this.#log.groupsToCompact(wastedBytes)
  }

  close(done?: () => void): void {
    this.#log.close(done)
  }
}
