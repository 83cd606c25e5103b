import { expect, test } from 'vitest'
import type { Group } from '../../../../../../src/native/engine/cluster/group/group.ts'
import type { ClusterNode } from '../../../../../../src/native/engine/cluster/node/node.ts'
import { MemorySnapshots } from '../../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { DEFAULT_COMPACTION } from '../../../../../../src/native/engine/host/snapshot-policy.ts'
import { EventLog } from '../../../../../../src/platform/engine/event-log.ts'
import type { LogEvent, LogReport } from '../../../../../../src/telemetry/log/event.ts'
import { diagnose } from '../../../../../../src/tool/server/diagnosis/diagnosis.ts'
import { TestCluster } from '../cluster.ts'

const VALUE = Uint8Array.of(66, 6, 66, 6)

/** From now on, this replica stores another byte than it got, as if its machine had a faulty memory. */
function corrupt({ machine: { shards } }: Group): void {
  for (const machine of shards.values()) {
    const apply = machine.apply.bind(machine)
    machine.apply = (entry, reply) => {
      const at = Buffer.from(entry).indexOf(Buffer.from(VALUE))
      const changed = entry.slice()
      if (at >= 0) changed[at] = 67
      apply(changed, reply)
    }
  }
}

/** Returns the messages of `troupe doctor` if the events of the cluster stood in the log of n2. */
function findingsOf(cluster: TestCluster): readonly string[] {
  const damages: LogEvent[] = []
  const add = (report: LogReport): void => void damages.push({ ...report, node: 'n2', time: 0 } as LogEvent)
  const log = new EventLog('n2', { add, isEnabled: () => false })
  for (const event of cluster.events) if (event.type === 'damaged') log.add(event)
  const status = (cluster.nodes[0] as ClusterNode).status()
  const observation = { status, nodes: [], reachable: new Set<string>(), queues: [], locks: undefined, events: [] }
  return diagnose({ ...observation, damages }).map(({ message }) => message)
}

test('a replica whose state differs from that of the others is replaced by a copy of theirs, even if it leads', async () => {
  for (const isLeader of [false, true]) {
    const compaction = { ...DEFAULT_COMPACTION, compareMs: 8000 }
    const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { compaction, snapshots: () => new MemorySnapshots() })
    await cluster.run(5000)
    const replicas = (): Group[] =>
      cluster.nodes.flatMap(({ groups }) => [...groups.values()].filter(({ id }) => id > 0))
    const wrong = replicas().find((group) => group.isLeader === isLeader)
    if (wrong !== undefined) corrupt(wrong)
    const write = cluster.application(true).maps.set('m', 'k', VALUE, {})
    await cluster.run(1000)
    await write
    const digests = (): number => new Set(replicas().map(({ machine }) => machine.digest())).size
    expect(digests()).toBe(2)
    await cluster.run(12_000)
    expect([digests(), replicas().length]).toEqual([1, 3])
    expect(replicas().includes(wrong as Group)).toBe(false)
    expect(findingsOf(cluster)).toEqual([
      expect.stringMatching(/^n2 has reported: .*group 1 has another state .* at entry \d+\./),
    ])
  }
})

test('replicas with equal states are not replaced when they are compared, even if they serve writes meanwhile', {
  tags: 'long',
}, async () => {
  const compaction = { ...DEFAULT_COMPACTION, compareMs: 1000 }
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 2, { compaction, snapshots: () => new MemorySnapshots() })
  await cluster.run(5000)
  const groups = cluster.nodes.flatMap((node) => [...node.groups.values()])
  const { maps } = cluster.application(true)
  for (let at = 0; at < 300; at++) {
    void maps.set('m', `k${at}`, VALUE, {})
    await cluster.run(10)
  }
  await cluster.run(3000)
  expect(cluster.nodes.flatMap((node) => [...node.groups.values()])).toEqual(groups)
  expect(groups.map(({ failure }) => failure)).toEqual(groups.map(() => undefined))
})
