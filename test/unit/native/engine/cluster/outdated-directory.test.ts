import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { decodeManifest } from '../../../../../src/native/engine/cluster/node/join/manifest.ts'
import type { ManifestStore } from '../../../../../src/native/engine/cluster/node/shared/ports.ts'
import { readIntroduction, writeIntroduction } from '../../../../../src/native/engine/wire/introduction.ts'
import { FRAME } from '../../../../../src/native/format/wire/request.ts'
import { TestCluster } from './cluster.ts'

const [ACCUSED, ACCUSER] = ['n1', 'n3'] as NodeId[] as [NodeId, NodeId]

/** The same introduction, with the claim that the receiver's directory is an older copy. */
function doubting(introduction: Uint8Array): Uint8Array {
  const honest = readIntroduction(new ByteReader(introduction, 1))
  const writer = new ByteWriter()
  writer.u8(FRAME.introduction)
  writeIntroduction(writer, { ...honest, past: { ...honest.past, isReceiverOutdated: true } })
  return writer.take()
}

test('a node keeps its vote if a peer that has accepted its directory claims later that the directory is an older copy', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  let introduction: Uint8Array | undefined
  cluster.network.onSend((from, to, frame) => {
    if (from === ACCUSER && to === ACCUSED && frame[0] === FRAME.introduction) introduction = frame.slice()
  })
  await cluster.run(1000)
  cluster.network.send(ACCUSER, ACCUSED, doubting(introduction ?? new Uint8Array(0)))
  await cluster.run(20)
  expect(cluster.nodes[0]?.status().members.map(({ state }) => state)).toEqual(['up', 'up', 'down'])
})

test('a node that learns that its directory is an older copy sends nothing until this fact is stored on its disk', async () => {
  let isNoted = false
  let note: (() => void) | undefined
  const manifest = (node: string): ManifestStore => ({
    read: () => undefined,
    replace: (bytes, done) => {
      if (node === ACCUSED && !isNoted && decodeManifest(bytes).isOutdated) note = () => done(undefined)
      else done(undefined)
    },
  })
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { manifest })
  await cluster.run(3000)
  const said: unknown[] = []
  let isAccused = false
  cluster.network.onSend((from, to, frame) => {
    if (from === ACCUSED && note !== undefined && !isNoted) said.push({ to, type: frame[0] })
    if (from !== ACCUSER || to !== ACCUSED || frame[0] !== FRAME.introduction || isAccused) return
    isAccused = true
    cluster.network.send(ACCUSER, ACCUSED, doubting(frame))
  })
  cluster.network.hangUp(ACCUSER, ACCUSED)
  await cluster.run(5000)
  expect(note).toBeDefined()
  expect(said).toEqual([])
  isNoted = true
  note?.()
  await cluster.run(5000)
  expect(cluster.nodes[1]?.status().members.map(({ state }) => state)).toEqual(['up', 'up', 'up'])
})
