/** Planted bugs in maps that are sharded by the directory, and in the places of tenants. */

const TENANT = ['--workload', 'tenant', '--nodes', '3', '--faults', '']

export const TENANT_CANARIES = [
  {
    name: 'give a tenant the keys of those that come after it',
    file: 'native/format/sharding/ranges.js',
    find: 'if (last !== undefined)',
    replace: 'if (last === undefined)',
    seeds: 10,
    options: TENANT,
  },
  {
    name: 'copy only the first map of a tenant',
    file: 'native/engine/machine/shard/interval-records.js',
    find: 'if (next !== undefined)',
    replace: 'if (next !== undefined || writer.length > 0)',
    seeds: 10,
    options: TENANT,
  },
  {
    name: 'do not note the changes of a tenant that moves',
    file: 'native/engine/cluster/duty/division.js',
    find: 'if (includesPoint(this.#handover, pointOf(map, key)))',
    replace: 'if (includesPoint(this.#handover, { map, key }))',
    seeds: 10,
    options: TENANT,
  },
  {
    name: 'begin the next portion of a tenant at the same key of each map',
    file: 'native/engine/machine/shard/interval-records.js',
    find: 'start?.map === map ?',
    replace: 'start !== undefined ?',
    suite: 'test/unit/native/engine/machine/shard/intervals.test.ts',
  },
  {
    name: 'cut a tenant apart in a split',
    file: 'native/format/sharding/range-plan.js',
    find: 'const from = outsideTenants(point);\n    const at = indexOfPoint(shards, from);\n    const source',
    replace: 'const from = point; const at = indexOfPoint(shards, from); const source',
    suite: 'test/unit/native/format/sharding/ranges.test.ts',
  },
  {
    name: 'let a tenant have the keys of similar names',
    file: 'base/key/tenant.js',
    find: "const AFTER_END = '0';",
    replace: "const AFTER_END = '1';",
    suite: 'test/unit/base/key/key-interval.test.ts',
  },
  {
    name: 'forget the nodes of tenants when the members change',
    file: 'native/engine/cluster/member/plan.js',
    find: 'homes.get(group)',
    replace: 'undefined',
    suite: 'test/unit/native/engine/cluster/member/plan.test.ts',
  },
  {
    name: 'spread the leaders of placed tenants evenly',
    file: 'native/format/sharding/placement.js',
    find: 'isAtHome: leader === home',
    replace: 'isAtHome: false',
    suite: 'test/unit/native/engine/cluster/member/plan.test.ts',
  },
  {
    name: 'move a tenant back that somebody else has placed elsewhere',
    file: 'native/engine/cluster/member/tenant-changes.js',
    find: 'if (isWaiting && !isKnown)',
    replace: 'if (false)',
    suite: 'test/unit/native/engine/cluster/directory.test.ts',
  },
  {
    name: 'say that a tenant has arrived before its node leads',
    file: 'native/engine/cluster/member/tenant-changes.js',
    find: 'isKnown && isThere && isServing',
    replace: 'isKnown',
    suite: 'test/unit/native/engine/cluster/directory.test.ts',
  },
  {
    name: 'let all tenants follow one that moves',
    file: 'native/format/sharding/range-plan.js',
    find: 'withNewShard(map, intervalOfTenant(tenant), room, { home })',
    replace: 'withNewShard(map, { ...intervalOfTenant(tenant), until: undefined }, room, { home })',
    suite: 'test/unit/native/engine/cluster/directory.test.ts',
  },
]
