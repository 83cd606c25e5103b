import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { withZones } from '../../../../../../src/native/engine/cluster/member/list.ts'
import { isSettled, nextChange } from '../../../../../../src/native/engine/cluster/member/replica-change.ts'
import {
  decodeManifest,
  encodeManifest,
  NO_MANIFEST,
} from '../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { nextAcceptors } from '../../../../../../src/native/engine/cluster/paxos/acceptor-plan.ts'
import type { Configuration } from '../../../../../../src/native/engine/protocol/raft/message.ts'
import { readIntroduction, writeIntroduction } from '../../../../../../src/native/engine/wire/introduction.ts'
import { listOf, type MemberList } from '../../../../../../src/native/engine/wire/member.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'
import { concentration } from '../../../../../../src/native/format/sharding/zones.ts'
import { layoutOf, layouts } from '../../../format/sharding/layout.ts'

describe('a move of replicas between zones', () => {
  /** The voters after the next change. */
  function next(present: string, wanted: string, ready: string): string | undefined {
    const [incoming, voters] = [layoutOf(present).nodes, layoutOf(wanted).nodes]
    const { zones } = layoutOf(`${present} ${wanted}`)
    const peers = { zones, hasCaughtUp: (node: string) => ready.includes(node), isAlive: () => true }
    return nextChange({ incoming, outgoing: [], learners: [] }, { voters, learners: [] }, peers)
      ?.voters.toSorted()
      .join(' ')
  }

  test('a new replica takes the vote of the leaving replica in its own zone', () => {
    expect(next('a1 b1 c1', 'a2 b2 c1', 'b2')).toBe('a1 b2 c1')
  })

  test('a replica waits for its vote while that would give its zone the majority', () => {
    expect(next('a1 b1 c1', 'a1 a2 b1 b2 c2', 'a2 b2')).toBe('a1 b1 c1')
    expect(next('a1 b1 c1', 'a1 a2 b1 b2 c2', 'a2 b2 c2')).toBe('a1 b1 c2')
  })

  test('five voters become three at once if four of them would depend on one zone', () => {
    expect(next('a1 a2 b1 b2 c1', 'a1 b1 c1', '')).toBe('a1 b1 c1')
  })

  test('each move ends, and puts no larger part of the votes into one zone than at its start or end', {
    tags: 'long',
  }, async () => {
    const moves = layouts(5, 12).chain((layout) => {
      const some = (maxLength: number) => fc.shuffledSubarray([...layout.nodes], { minLength: 1, maxLength })
      const order = fc.shuffledSubarray([...layout.nodes], { minLength: layout.nodes.length })
      return fc.tuple(fc.constant(layout), some(layout.nodes.length), some(5), order)
    })
    const property = fc.property(moves, ([{ zones }, incoming, voters, order]) => {
      const wanted = { voters, learners: [] }
      const most = Math.max(concentration(incoming, zones), concentration(voters, zones))
      let present: Configuration = { incoming, outgoing: [], learners: [] }
      for (let step = 0; step < 3 * order.length; step++) {
        const hasCaughtUp = (node: NodeId) => present.learners.includes(node) && order.indexOf(node) < step
        const change = nextChange(present, wanted, { zones, hasCaughtUp, isAlive: () => true })
        if (change !== undefined) present = { incoming: change.voters, outgoing: [], learners: change.learners }
        if (concentration(present.incoming, zones) > most) return false
      }
      return isSettled(present, wanted)
    })
    await expect(fc.assert(property, { numRuns: 2000 })).resolves.toBeUndefined()
  })
})

describe('the acceptors of registers in zones', () => {
  /** The nodes that are to be the next acceptors. */
  function next(names: string, present: string | undefined, { reported = names, down = '' } = {}): string | undefined {
    const { nodes, zones } = layoutOf(names)
    const acceptorOf = (node: NodeId) => ({ node, life: nodes.indexOf(node) + 1 })
    const acceptors =
      present === undefined
        ? undefined
        : { epoch: 1, present: layoutOf(present).nodes.map(acceptorOf), next: [], floor: 0 }
    const report = { epoch: 1, scanned: 0, floor: 0, isUsed: true }
    const reports = new Map(layoutOf(reported).nodes.map((node) => [node, { ...acceptorOf(node), ...report }]))
    const isAlive = (node: string) => !down.includes(node)
    const found = nextAcceptors({ acceptors, nodes, members: nodes, reports, zones, isAlive, isLate: false })
    return (present === undefined ? found?.present : found?.next)
      ?.map(({ node }) => node)
      .sort()
      .join(' ')
  }

  test('the first acceptors wait for a report from each zone that answers', () => {
    const names = 'a1 a2 a3 b1 b2 c1'
    expect(next(names, undefined, { reported: 'a1 a2 a3 b1 b2' })).toBeUndefined()
    expect(next(names, undefined)).toBe('a1 a2 b1 b2 c1')
    expect(next(names, undefined, { reported: 'a1 a2 a3 b1 b2', down: 'c1' })).toBe('a1 a2 a3 b1 b2')
  })

  test('an acceptor moves to a zone that has none, but not to a node that is down', () => {
    expect(next('a1 a2 a3 b1 b2 c1', 'a1 a2 a3 b1 b2')).toBe('a1 a2 b1 b2 c1')
    expect(next('a1 a2 a3 b1 b2 c1', 'a1 a2 a3 b1 b2', { down: 'c1' })).toBeUndefined()
  })

  test('the acceptors stay while their zone is away', () => {
    expect(next('a1 a2 a3 b1 b2 c1', 'a1 a2 b1 b2 c1', { down: 'c1' })).toBeUndefined()
  })

  test('three acceptors are enough if five would depend on one zone', () => {
    expect(next('a1 a2 a3 b1 c1', 'a1 a2 a3 b1 c1')).toBe('a1 b1 c1')
    expect(next('a1 a2 a3 b1 c1', 'a1 b1 c1')).toBeUndefined()
  })
})

describe('the stored zones', () => {
  const { nodes, zones } = layoutOf('a1 b1 x1')
  const founders = nodes.map((node) => ({ node, directory: node, address: '' }))
  const members = withZones(listOf(founders), zones) as MemberList
  const without = { ...listOf(founders), version: members.version }

  test('the manifest has the zones at its end, where an earlier version ignores them', () => {
    const shardMap = createShardMap({ shards: 2 }, nodes, zones)
    const former = encodeManifest({
      ...NO_MANIFEST,
      shardMap: { ...shardMap, firstZones: undefined },
      members: without,
    })
    for (const list of [members, without]) {
      const bytes = encodeManifest({ ...NO_MANIFEST, shardMap, members: list })
      expect(decodeManifest(bytes)).toEqual({ ...NO_MANIFEST, shardMap, members: list })
      expect(bytes.subarray(0, former.length)).toEqual(former)
    }
  })

  test('an introduction has the zones at its end, too', () => {
    const self = { node: 'a1', directory: 'a1', address: '' }
    const facts = {
      self,
      founders,
      founded: true,
      expected: 3,
      shards: 1,
      levels: { own: 4, agreed: 4 },
      past: { generation: 0, starts: [], isOutdated: false, isReceiverOutdated: false },
    }
    const encode = (more: { members: MemberList; zone?: string }) => {
      const writer = new ByteWriter()
      writeIntroduction(writer, { ...facts, ...more })
      return writer.take()
    }
    const [bytes, former] = [encode({ members, zone: 'c' }), encode({ members: without })]
    expect(readIntroduction(new ByteReader(bytes))).toMatchObject({ members, zone: 'c' })
    expect(bytes.subarray(0, former.length)).toEqual(former)
  })
})
