import { expect, test } from 'vitest'
import {
  decodeManifest,
  encodeManifest,
  NO_MANIFEST,
} from '../../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { upgradeDirectory } from '../../../../../../../src/native/engine/cluster/node/join/upgrade-directory.ts'
import type { Disk } from '../../../../../../../src/native/engine/host/port.ts'
import { listOf } from '../../../../../../../src/native/engine/wire/member.ts'
import { LEVEL, LOWEST_LEVEL } from '../../../../../../../src/native/format/command/level.ts'

const founders = [{ node: 'n1', directory: 'd1', address: 'n1:7400' }]
const UPGRADED = { ...NO_MANIFEST, membership: { founders, founded: true }, members: listOf(founders) }
/** A flag, the number of founders, their three texts, and an empty shard map. */
const BEFORE_LEVEL = 1 + 4 + (4 + 2) + (4 + 2) + (4 + 7) + 4

/** Returns the manifests that the upgrade writes. */
async function upgrade(stored: Uint8Array) {
  const written: Uint8Array[] = []
  await upgradeDirectory({ list: () => [] } as unknown as Disk, {
    read: () => stored,
    replace(bytes, done) {
      written.push(bytes)
      done(undefined)
    },
  })
  return written.map(decodeManifest)
}

test('the manifest of version 0.1.0, which ends with its level, gets the present form', async () => {
  expect(await upgrade(encodeManifest({ ...UPGRADED, level: 2 }).subarray(0, BEFORE_LEVEL + 1))).toEqual([UPGRADED])
})

test('the manifest of a later version keeps all its facts, and gets the lowest level', async () => {
  const facts = { ...UPGRADED, isOutdated: true, mayHavePromised: true }
  expect(await upgrade(encodeManifest({ ...facts, level: 5, foundingLevel: 3 }))).toEqual([facts])
})

test.each([LOWEST_LEVEL, LEVEL])('a manifest of level %i is not written again', async (level) => {
  expect(await upgrade(encodeManifest({ ...UPGRADED, level, foundingLevel: 3 }))).toEqual([])
})
