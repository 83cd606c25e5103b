/**
 * Upgrades the data directory of a version before 0.5.0. Its log entries and snapshots stay as they are, and replay under
 * their own level. So replicas stay identical, however far each had come when it stopped: see decision 17.
 *
 * The readers of three files still know the form of version 0.1.0. `identity` is read before the upgrade, to find the
 * owner. `head` and the checkpoints prove that the log is whole, so nothing may rewrite them before it has been checked.
 */

import { ByteReader } from '../../../../../base/binary/bytes.ts'
import { LOWEST_LEVEL } from '../../../../format/command/level.ts'
import { decodeShardMap } from '../../../../format/sharding/shard-map.ts'
import { type Disk, toPromise } from '../../../host/port.ts'
import { listOf, readMember } from '../../../wire/member.ts'
import type { ManifestStore } from '../shared/ports.ts'
import { decodeManifest, encodeManifest, type Manifest, NO_MANIFEST } from './manifest.ts'

/** The files in which version 0.2.0 kept copies of what its snapshots have. */
const COPIES = /^(cold-\d+$|image-\d+-\d+)/

/**
 * Call this before the log opens. Afterwards the node proposes nothing below the lowest level, and versions before 0.5.0
 * refuse the directory. A crash in between is harmless, because the manifest changes in one step.
 */
export async function upgradeDirectory(disk: Disk, store: ManifestStore): Promise<void> {
  for (const name of disk.list()) if (COPIES.test(name)) disk.remove(name)
  const stored = store.read()
  if (stored === undefined || readAnyManifest(stored).level >= LOWEST_LEVEL) return
  await toPromise((done) => store.replace(encodeManifest(upgradedManifest(stored)), done))
}

/** Returns the manifest that a directory has after its upgrade. The tools for stopped nodes read it in this way. */
export function upgradedManifest(stored: Uint8Array): Manifest {
  const manifest = readAnyManifest(stored)
  return manifest.level >= LOWEST_LEVEL ? manifest : { ...manifest, level: LOWEST_LEVEL, foundingLevel: LOWEST_LEVEL }
}

/** A manifest of version 0.1.0 ends after the shard map, or after one more byte with its level. */
function readAnyManifest(stored: Uint8Array): Manifest {
  const reader = new ByteReader(stored)
  const founded = reader.u8() === 1
  const founders = reader.list(reader.u32(), () => readMember(reader))
  const encoded = reader.blob()
  if (reader.remaining > 1) return decodeManifest(stored)
  const shardMap = encoded.length === 0 ? undefined : decodeShardMap(encoded)
  return { ...NO_MANIFEST, membership: { founders, founded }, members: listOf(founders), shardMap, level: 1 }
}
