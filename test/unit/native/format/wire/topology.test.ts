import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { readTopology, type Topology, writeTopology } from '../../../../../src/native/format/wire/topology.ts'

const replicas = ['n1', 'n2', 'n3']
const OWNERS = [
  { group: 1, leader: 'n2', term: 7, replicas, copies: 2 },
  { group: 1, leader: 'n2', term: 7, replicas, copies: 2 },
  { group: 9, leader: '', term: 3, replicas: ['n3'], copies: 1 },
]
const TOPOLOGY: Topology = {
  cluster: 'c',
  epoch: 4,
  self: 'n1',
  nodes: [{ node: 'n1', address: 'n1:7400' }],
  shards: OWNERS,
  durability: 'disk',
  level: 6,
  collectsSpans: true,
  identity: 4_000_000_000,
  spares: [{ shard: 9, from: { map: '', key: '' }, group: 10, leader: 'n1', term: 1, replicas: ['n1'], copies: 1 }],
  ranges: [
    { shard: 9, from: { map: 'events@+range', key: 'k' }, group: 12, replicas, leader: 'n2', term: 3, copies: 2 },
  ],
}

function written(topology: Topology): ByteReader {
  const writer = new ByteWriter()
  writeTopology(writer, topology)
  return new ByteReader(writer.take())
}

test('a topology says which group owns each shard, and a group can own several', () => {
  expect(readTopology(written(TOPOLOGY))).toEqual(TOPOLOGY)
})

test('a node below the lowest level counts as one without shards, whatever follows its level', () => {
  const { bytes } = written({ ...TOPOLOGY, level: 3 })
  expect(readTopology(new ByteReader(bytes.subarray(0, -20)))).toMatchObject({ epoch: 4, level: 3, shards: [] })
})
