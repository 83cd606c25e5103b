/** Passes every call on to another log. A subclass overrides the calls that it observes. */

import type { GroupId } from '../../../base/identity.ts'
import type { Millis } from '../../../base/time.ts'
import type { LogIndex, LogPosition } from '../protocol/core.ts'
import type { Entry, RaftWrite } from '../protocol/raft/message.ts'
import type { LogDevice, RecoveredGroup } from './log-device.ts'

export class WrappedLog implements LogDevice {
  readonly recovered: LogDevice['recovered']
  readonly room: LogDevice['room']
  readonly #log: LogDevice

  constructor(log: LogDevice) {
    this.#log = log
    this.recovered = log.recovered
    this.room = log.room
  }

  get isDirty(): boolean {
    return this.#log.isDirty
  }

  stage(group: GroupId, write: RaftWrite): void {
    this.#log.stage(group, write)
  }

  commit(done: (error: Error | undefined) => void): void {
    this.#log.commit(done)
  }

  whenDurable(task: () => void): void {
    this.#log.whenDurable(task)
  }

  entries(group: GroupId, range: Parameters<LogDevice['entries']>[1]): readonly Entry[] {
    return this.#log.entries(group, range)
  }

  compact(group: GroupId, upTo: LogPosition): void {
    this.#log.compact(group, upTo)
  }

  verify(group: GroupId, from: LogIndex, bytes: number): LogIndex {
    return this.#log.verify(group, from, bytes)
  }

  stored(group: GroupId): RecoveredGroup {
    return this.#log.stored(group)
  }

  chainAt(group: GroupId, index: LogIndex): number | undefined {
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
