/** The log of a stopped node, for tools that must not change its directory. */

import { ORIGIN } from '../../protocol/core.ts'
import type { LogDevice } from '../log-device.ts'
import type { Disk } from '../port.ts'
import { readEntries, type StoredRecord, verifyEntries } from './entries.ts'
import { segmentName } from './segments.ts'
import type { InspectedLog } from './write-ahead-log.ts'

/** Returns the log as a node would find it at its start. It drops all writes. */
export function readOnlyLog(disk: Disk, { recovered: { content }, lostStates }: InspectedLog): LogDevice {
  for (const { id } of lostStates) content.group(id).install(ORIGIN, 0)
  const load = (number: number, offset: number, size: number): StoredRecord => {
    const name = segmentName(number)
    const file = disk.open(name)
    try {
      return {
        number,
        name,
        offset,
        bytes: file.read(offset, size),
      }
    } finally {
      file.close()
    }
  }
  return {
    recovered: content.recovered(),
    stored: (group) => content.group(group).recovered(),
    isDirty: false,
    entries: (group, range) => readEntries(content.group(group), range, load),
    verify: (group, from, bytes) => verifyEntries(content.group(group), from, bytes, load),
    chainAt: (group, index) => content.group(group).chainAt(index),
    groupsToCompact: () => [],
    stage() {},
    compact() {},
    whenDurable() {},
    commit: (done) => done(undefined),
    close: (done) => done?.(),
  }
}
