/** Checks the image of a stopped node as its next start would, but changes nothing. */

import { required } from '../../../../base/assert.ts'
import type { GroupId } from '../../../../base/identity.ts'
import { catchDiskError } from '../disk-error.ts'
import type { LogDevice, SnapshotStore } from '../log-device.ts'
import type { Disk, DiskFile } from '../port.ts'
import { openSnapshot } from '../snapshot/file.ts'
import { BLOCK_BYTES } from '../snapshot/format.ts'
import { findDamaged, type KeptBlock, sizeClassOf } from './blocks.ts'
import { coldName } from './cold-files.ts'
import { isCurrent } from './image-files.ts'
import { imageName, parseImageName, readList } from './image-format.ts'

/** Whether the node can start the group from an image, without the body of its snapshot. */
export async function hasIntactImage(
  disk: Disk,
  group: GroupId,
  data: { readonly log: LogDevice; readonly snapshots: SnapshotStore },
): Promise<boolean> {
  const images = disk.list().flatMap((name) => parseImageName(name) ?? [])
  const index = Math.max(0, ...images.filter((image) => image.group === group).map((image) => image.index))
  const files = new Map<number, DiskFile>()
  let blocks: readonly KeptBlock[] | undefined
  const error = catchDiskError(() => {
    if (index === 0) return
    const image = openSnapshot(disk, { group, index, name: imageName(group, index) })
    try {
      for (let at = 0; at < image.bytes; at += BLOCK_BYTES) image.read(at, BLOCK_BYTES)
      if (isCurrent({ group, header: image.header }, data.log, data.snapshots)) ({ blocks } = readList(image))
    } finally {
      image.close()
    }
    for (const size of new Set(blocks?.map(({ block }) => sizeClassOf(block))))
      files.set(size, disk.open(coldName(size)))
  })
  try {
    if (error !== undefined || blocks === undefined) return false
    return (await findDamaged(blocks, (block) => required(files.get(sizeClassOf(block)), 'a cold file'))).size === 0
  } finally {
    for (const file of files.values()) file.close()
  }
}
