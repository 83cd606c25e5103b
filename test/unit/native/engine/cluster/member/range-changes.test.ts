import { expect, test } from 'vitest'
import { required } from '../../../../../../src/base/assert.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { VALUE_LIMIT_BYTES } from '../../../../../../src/base/limit.ts'
import type { Group } from '../../../../../../src/native/engine/cluster/group/group.ts'
import type { Groups } from '../../../../../../src/native/engine/cluster/group/groups.ts'
import { NO_MOVE_RULES } from '../../../../../../src/native/engine/cluster/group/pace.ts'
import { RangeChanges } from '../../../../../../src/native/engine/cluster/member/range-changes.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'
import { withFirstRange, withPlace, withTaken } from '../../../../../../src/native/format/sharding/range-plan.ts'
import { createShardMap, encodeShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'

test('a further shard is refused before the shard map becomes too large for the meta group', () => {
  const node = 'n1' as NodeId
  const member = { node, directory: 'directory', address: 'n1:7400' }
  const room = { nodes: [member], copies: 1 }
  let shardMap = required(withFirstRange(createShardMap({ shards: 1 }, [node]), room), 'a first range')
  for (let shard = 2; shard < 102; shard++) {
    const next = withPlace(shardMap, { tenant: `${shard}`.padEnd(4000, 'x'), home: node }, room)
    shardMap = required(next && withTaken(next, next.epoch), 'a shard of the tenant')
  }
  const changes = new RangeChanges({
    self: node,
    groups: { memberList: listOf([member]), pace: { rules: NO_MOVE_RULES } } as Groups,
    balance: undefined,
    clock: { now: () => 0, wallTime: () => 0 },
    observe: () => undefined,
    isAlive: () => true,
    leaderOf: () => node,
    leaders: { towardsMeta: () => undefined },
    requests: { tell: () => undefined },
  })
  const leading = { meta: {} as Group, shardMap }
  const full = expect.objectContaining({ code: 'FULL' })
  expect(encodeShardMap(shardMap).length).toBeLessThan(VALUE_LIMIT_BYTES)
  expect(() => changes.handle({ type: 'place', tenant: 'acme', node }, leading)).toThrow(full)
  expect(() => changes.handle({ type: 'split', map: 'events@+range', key: 'k' }, leading)).toThrow(full)
})
