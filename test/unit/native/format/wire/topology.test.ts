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
  level: 3,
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

/** Reads a topology as version 0.1.0 does. */
function readAsReleased(reader: ByteReader): unknown {
  const list = <Item>(read: () => Item): Item[] => Array.from({ length: reader.u32() }, read)
  const head = [reader.text(), reader.u53(), reader.text(), reader.u8()]
  const nodes = list(() => [reader.text(), reader.text()])
  const groups = list(() => [reader.u32(), reader.text(), reader.u53(), list(() => reader.text())])
  return { head, nodes, groups, shards: list(() => reader.u32()) }
}

test('a topology says which group owns each shard, and a group can own several', () => {
  expect(readTopology(written(TOPOLOGY))).toEqual(TOPOLOGY)
})

test('a client of version 0.1.0 takes each shard for a group of its own, with the leader of the true group', () => {
  expect(readAsReleased(written(TOPOLOGY))).toEqual({
    head: ['c', 4, 'n1', 0],
    nodes: [['n1', 'n1:7400']],
    groups: OWNERS.map(({ leader, term, replicas: nodes }, shard) => [shard + 1, leader, term, nodes]),
    shards: [1, 2, 3],
  })
})

test('a client can read the topology that a node of version 0.1.0 sends', () => {
  const writer = new ByteWriter()
  writer.text('c')
  writer.u53(1)
  writer.text('n1')
  writer.u8(0)
  writer.u32(0)
  writer.u32(3)
  for (const group of [0, 1, 2]) {
    writer.u32(group)
    writer.text(`n${group}`)
    writer.u53(group + 5)
    writer.u32(0)
  }
  writer.u32(2)
  for (const group of [1, 2]) writer.u32(group)
  expect(readTopology(new ByteReader(writer.take()))).toMatchObject({
    level: 0,
    shards: [
      { group: 1, leader: 'n1', term: 6 },
      { group: 2, leader: 'n2', term: 7 },
    ],
  })
})
