/** Measures a node's log: its entries and bytes, and how long they wait for the disk. */

import type { GroupId } from '../../base/identity.ts'
import type { Clock, Millis } from '../../base/time.ts'
import type { LogDevice } from '../../native/engine/host/log-device.ts'
import { WrappedLog } from '../../native/engine/host/wrapped-log.ts'
import type { RaftWrite } from '../../native/engine/protocol/raft/message.ts'
import type { Meter, Meters } from '../../telemetry/metric/meters.ts'

export class MeteredLog extends WrappedLog {
  readonly #clock: Clock
  readonly #entries: Meter
  readonly #bytes: Meter
  readonly #append: Meter
  readonly #sync: Meter
  /** When the oldest write that waits for a commit was added. */
  #stagedAt: Millis | undefined

  constructor(log: LogDevice, meters: Meters, clock: Clock) {
    super(log)
    this.#clock = clock
    this.#entries = meters.fixed('troupe_log_entries_total')
    this.#bytes = meters.fixed('troupe_log_bytes_total')
    this.#append = meters.fixed('troupe_log_stage_duration_seconds', ['append'])
    this.#sync = meters.fixed('troupe_log_stage_duration_seconds', ['sync'])
  }

  override stage(group: GroupId, write: RaftWrite): void {
    this.#stagedAt ??= this.#clock.now()
    if (write.type === 'entries') {
      this.#entries.add(write.entries.length)
      let bytes = 0
      for (const { payload } of write.entries) bytes += payload.length
      this.#bytes.add(bytes)
    }
    super.stage(group, write)
  }

  override commit(done: (error: Error | undefined) => void): void {
    const stagedAt = this.#stagedAt
    // A commit without writes only marks how far the log is durable.
    if (stagedAt === undefined) {
      super.commit(done)
      return
    }
    this.#stagedAt = undefined
    const begun = this.#clock.now()
    this.#append.record(begun - stagedAt)
    super.commit((error) => {
      this.#sync.record(this.#clock.now() - begun)
      done(error)
    })
  }
}
