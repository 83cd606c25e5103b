import { expect, test } from 'vitest'
import { TroupeError } from '../../../../../../../src/base/error.ts'
import type { GroupId } from '../../../../../../../src/base/identity.ts'
import {
  acceptLoss,
  checkManifest,
  decodeManifest,
  encodeManifest,
  replaceDamagedManifest,
} from '../../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import type { ManifestStore } from '../../../../../../../src/native/engine/cluster/node/shared/ports.ts'
import { LOCAL_GROUP } from '../../../../../../../src/native/engine/host/local-log.ts'
import { listOf } from '../../../../../../../src/native/engine/wire/member.ts'

const founders = [{ node: 'n1', directory: 'd1', address: 'n1:7400' }] as const
const incarnations = [{ node: 'n2', generation: 3, start: 5 }]
const manifest = {
  membership: { founders, founded: true },
  shardMap: undefined,
  level: 7,
  foundingLevel: 6,
  incarnations,
  isOutdated: true,
  members: { version: 2, members: [{ ...founders[0], state: 'replaced' as const }], removed: ['n7'], copies: 5 },
  left: [3 as GroupId],
  caughtUp: [4 as GroupId],
  damaged: [{ group: 5 as GroupId, confirmed: { index: 8, term: 2 } }],
  mayHavePromised: true,
}

test('the manifest of a node, a file with its members and level, is unchanged after it was encoded and decoded', () => {
  expect(decodeManifest(encodeManifest(manifest))).toEqual(manifest)
})

test('a node that has lost its manifest file starts only if `join` names others, who know the members', () => {
  checkManifest(true, 3)
  expect(() => checkManifest(true, 1)).toThrow('has lost its file `charter`')
})

test('a node whose log has lost its end has no vote until it is up to date, and does not start if it is the only node of its cluster', async () => {
  const loss = new TroupeError('DATA_DAMAGED', 'its end is missing')
  const whole = { ...manifest, isOutdated: false }
  let stored = encodeManifest(whole)
  const store: ManifestStore = {
    read: () => stored,
    replace: (bytes, done) => {
      stored = bytes
      done(undefined)
    },
  }
  await expect(acceptLoss(store, { error: loss, groups: undefined })).rejects.toThrow('`troupe repair DIRECTORY`')
  const members = listOf([...founders, { node: 'n2', directory: 'd2', address: 'n2:7400' }])
  stored = encodeManifest({ ...whole, members })
  await acceptLoss(store, { error: loss, groups: undefined })
  const eventual = { group: LOCAL_GROUP.eventual, confirmed: { index: 0, term: 0 } }
  expect(decodeManifest(stored)).toEqual({ ...manifest, members, damaged: [...manifest.damaged, eventual] })
  const place = { file: 'log-00000001', offset: 512 }
  const lose = (id: number, index: number) => ({ id: id as GroupId, from: 1, confirmed: { index, term: 2 }, ...place })
  await acceptLoss(store, { error: loss, groups: [lose(5, 7), lose(6, 3)] })
  const damaged = [...manifest.damaged, eventual, { group: 6, confirmed: { index: 3, term: 2 } }]
  expect(decodeManifest(stored)).toEqual({ ...manifest, members, damaged })
})

test('a node that has lost its manifest file assumes that it has promised a leader to elect nobody else', async () => {
  let stored: Uint8Array | undefined
  const read = (): never => {
    throw new TroupeError('DATA_DAMAGED', 'the file is damaged')
  }
  const replace = (bytes: Uint8Array, done: (error: undefined) => void): void => {
    stored = bytes
    done(undefined)
  }
  await replaceDamagedManifest({ read, replace }, true)
  expect(stored && decodeManifest(stored)).toMatchObject({ isOutdated: true, mayHavePromised: true })
})
