/** Words the events of range shards for the log. They name no keys, which may be private. */

import type { UnsplitEvent } from '../../native/engine/cluster/member/balancer.ts'
import type { MovedEvent } from '../../native/engine/cluster/member/range-changes.ts'
import { digestText } from '../../native/format/command/interval.ts'
import type { Obstacle } from '../../native/format/sharding/balance.ts'
import type { LogReport } from '../../telemetry/log/event.ts'

const PLACE = 'Give the tenant a node of its own with `troupe place`'
const OBSTACLES: Readonly<Record<Obstacle, { readonly code: string; readonly cause: string }>> = {
  'hot-key': {
    code: 'HOT_KEY',
    cause: 'one key gets most of its calls. `troupe top` shows the key: spread its calls over several keys',
  },
  'growing-keys': {
    code: 'GROWING_KEYS',
    cause:
      "its keys only grow, so all calls would go to the new shard. Begin the keys with something that varies, such as a customer, or define the map with `sharding: 'hash-range'`",
  },
  'hot-tenant': { code: 'HOT_TENANT', cause: `one tenant gets most of its calls, and stays whole. ${PLACE}` },
  'large-tenant': { code: 'LARGE_TENANT', cause: `one tenant has most of its data, and stays whole. ${PLACE}` },
}

export function reportOfRange(event: MovedEvent | UnsplitEvent): LogReport {
  const module = 'cluster'
  if (event.type === 'unsplit') {
    const { code, cause } = OBSTACLES[event.obstacle]
    return { level: 'warn', module, code, message: `a split would not relieve shard ${event.shard}, because ${cause}` }
  }
  const { from, to, outcome } = event
  if (outcome === 'differs') {
    const message = `the keys that shard ${from} has copied to shard ${to} differ there. Shard ${from} keeps them, and copies them again`
    return { level: 'warn', module, code: 'MOVE_REPEATED', message }
  }
  if (outcome === 'no-memory') {
    const message = `the keys of shard ${from} do not fit into the memory of the node that leads shard ${to}. Shard ${from} keeps them, and tries again. Delete data, give all nodes more memory, or run \`troupe plan --cancel\``
    return { level: 'warn', module, code: 'MOVE_WAITS', message }
  }
  if (outcome === 'given-up') {
    const message = `the cluster rolls back its move from shard ${from} to shard ${to}, because the keys still do not fit into the memory of the node that leads shard ${to}. It may try again in ten minutes. Delete data, or give all nodes more memory`
    return { level: 'warn', module, code: 'MOVE_GIVEN_UP', message }
  }
  const message = `shard ${to} has taken ${outcome.keys} keys from shard ${from}. Both have counted as many, with the digest ${digestText(outcome)}`
  // Without a logger, a higher level would make each routine move a warning of the application's process.
  return { level: 'debug', module, code: 'KEYS_MOVED', message }
}
