/** Helps tests to read and damage the bytes of log files. */

import { SECTOR } from '../../../../../../src/native/engine/host/log/format.ts'
import type { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'

/** The bytes of the newest segment. */
export function newestSegment(disk: VirtualDisk): { readonly name: string; readonly bytes: Uint8Array } {
  const name =
    disk
      .list()
      .filter((file) => file.startsWith('log-'))
      .at(-1) ?? ''
  const file = disk.open(name)
  return { name, bytes: file.read(0, file.size) }
}

export function overwrite(disk: VirtualDisk, name: string, bytes: Uint8Array): void {
  disk.open(name).write(0, bytes)
}

export function firstDifference(one: Uint8Array, other: Uint8Array): number {
  return Math.floor(one.findIndex((byte, at) => byte !== other[at]) / SECTOR) * SECTOR
}
