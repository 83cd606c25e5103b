import { expect, test } from 'vitest'
import { META_GROUP, type NodeId } from '../../../../../../../src/base/identity.ts'
import type { Groups } from '../../../../../../../src/native/engine/cluster/group/groups.ts'
import { Health } from '../../../../../../../src/native/engine/cluster/node/contact/health.ts'
import type { NodeContext } from '../../../../../../../src/native/engine/cluster/node/shared/context.ts'
import type { HealthEvent } from '../../../../../../../src/native/engine/cluster/node/shared/ports.ts'
import { Computer } from '../../../../../../../src/testing/simulation/world/computer.ts'
import { EventQueue } from '../../../../../../../src/testing/simulation/world/event-queue.ts'

const [a, b, c] = ['a', 'b', 'c'] as NodeId[] as [NodeId, NodeId, NodeId]

class Scene {
  readonly queue = new EventQueue()
  readonly connected = new Set<NodeId>()
  readonly events: HealthEvent[] = []
  leader: NodeId | undefined
  readonly health: Health

  constructor() {
    const computer = new Computer(this.queue, 'a')
    const ports = {
      clock: computer,
      scheduler: computer,
      self: a,
      observe: (event: HealthEvent) => this.events.push(event),
    }
    const all = new Map([META_GROUP, 1].map((id) => [id, { id, core: this }]))
    this.health = new Health({ ports } as unknown as NodeContext, {
      transport: { isTrusted: (node) => this.connected.has(node) },
      groups: { members: [a, b, c], electorate: [a, b, c], all, shardsOf: () => [0, 1, 2] } as unknown as Groups,
      leaders: { isDraining: false },
    })
    this.health.topologyChanged()
  }

  /** The events that are reported within this many milliseconds. */
  told(ms: number): string[] {
    this.health.topologyChanged()
    const until = this.queue.now() + ms
    while (this.queue.step(until));
    return this.events.splice(0).map(({ type }) => type)
  }
}

test('the log reports each loss and each return of a node or leader once, and nothing while the cluster forms', () => {
  const scene = new Scene()
  expect(scene.told(1000)).toEqual([])
  scene.connected.add(b).add(c)
  scene.leader = b
  expect(scene.told(1000)).toEqual([])
  scene.connected.delete(b)
  scene.leader = undefined
  expect([scene.told(1000), scene.told(1000)]).toEqual([['node-lost', 'leader-lost'], []])
  scene.leader = b
  expect(scene.told(1000)).toEqual(['leader-back'])
  scene.connected.delete(c)
  expect(scene.told(1000)).toEqual(['node-lost', 'majority-lost'])
  scene.connected.add(c)
  expect(scene.told(1000)).toEqual(['node-back', 'majority-back'])
  scene.connected.add(b)
  expect(scene.told(1000)).toEqual(['node-back'])
})

test('the log does not report a planned change of leader as a lost leader', () => {
  const scene = new Scene()
  scene.leader = b
  scene.told(1000)
  scene.leader = undefined
  expect(scene.told(100)).toEqual([])
  scene.leader = b
  expect(scene.told(1000)).toEqual([])
})

test('when a leader is lost, the report says how many shards have no leader, and not how many Raft groups', () => {
  const scene = new Scene()
  scene.leader = b
  scene.told(1000)
  scene.leader = undefined
  scene.health.topologyChanged()
  const until = scene.queue.now() + 1000
  while (scene.queue.step(until));
  expect(scene.events).toContainEqual({ type: 'leader-lost', shards: 3 })
})
