/** The log device of a node without a data directory: all is in memory, and each commit succeeds at once. */

import { AssertionError } from '../../../../base/assert.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex, LogPosition } from '../../protocol/core.ts'
import type { Entry, RaftWrite } from '../../protocol/raft/message.ts'
import type { LogDevice, RecoveredGroup } from '../log-device.ts'
import { LogContent, Staging } from './content.ts'
import { type EntryRange, readEntries } from './entries.ts'

export interface MemoryLogOptions {
  /** The payload bytes above which `groupsToCompact` asks for snapshots; default 128 MiB. */
  readonly limitBytes?: number
}

export class MemoryLog implements LogDevice {
  readonly recovered: ReadonlyMap<GroupId, RecoveredGroup> = new Map()
  readonly #content = new LogContent()
  readonly #staging: Staging
  readonly #limitBytes: number
  #isDirty = false

  constructor(options: MemoryLogOptions = {}) {
    this.#limitBytes = options.limitBytes ?? 128 * 1024 * 1024
    this.#staging = new Staging(this.#content, {
      record: () => {
        this.#isDirty = true
      },
    })
  }

  get isDirty(): boolean {
    return this.#isDirty
  }

  stage(group: GroupId, write: RaftWrite): void {
    this.#staging.stage(group, write)
  }

  compact(group: GroupId, upTo: LogPosition): void {
    this.#staging.compact(group, upTo)
  }

  commit(done: (error: Error | undefined) => void): void {
    this.#isDirty = false
    done(undefined)
  }

  whenDurable(task: () => void): void {
    task()
  }

  entries(group: GroupId, range: EntryRange): readonly Entry[] {
    return readEntries(this.#content.group(group), range, () => {
      throw new AssertionError('the memory log keeps every payload in memory')
    })
  }

  verify(): LogIndex {
    return Number.POSITIVE_INFINITY
  }

  stored(group: GroupId): RecoveredGroup {
    return this.#content.group(group).recovered()
  }

  chainAt(group: GroupId, index: LogIndex): number | undefined {
    return this.#content.group(group).chainAt(index)
  }

  /** Returns the groups that use at least an average share of the log's bytes. */
  groupsToCompact(): readonly GroupId[] {
    const { groups, usage } = this.#content
    if (usage.payloadBytes <= this.#limitBytes) return []
    const share = usage.payloadBytes / groups.size
    return [...groups.values()].filter(({ table }) => table.bytes >= share).map(({ id }) => id)
  }

  close(done: () => void = () => {}): void {
    done()
  }
}
