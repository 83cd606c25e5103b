import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { sizeOf } from '../../../../campaign.ts'
import { TestCluster } from '../../engine/cluster/cluster.ts'
import { RULES } from '../../engine/cluster/rules.ts'
import { SlowIntroductions } from '../../engine/cluster/slow-introductions.ts'

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'] as NodeId[]
const QUEUE = { name: 'jobs', rules: { ...RULES, maxAttempts: 1000 } }
const PLAIN = { headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
/** A campaign adds these seeds for each kind of consumer. */
const CAMPAIGN = Array.from({ length: sizeOf('consumers', 0) }, (_, at) => at + 1)
/** The fixed seeds have found faults. */
const CASES = [
  ...[20, 40, 375, 1236, ...CAMPAIGN].map((seed) => ['quick', seed] as const),
  ...[1, 27, 97, ...CAMPAIGN].map((seed) => ['slow', seed] as const),
]

/** Breaks a connection, or isolates a node for up to three seconds. */
async function disturb(cluster: TestCluster, random: SeededRandom): Promise<void> {
  const any = (): NodeId => NODES[Math.floor(random.next() * NODES.length)] as NodeId
  const [one, other] = [random.next() < 0.6 ? (NODES[0] as NodeId) : any(), any()]
  const kind = random.next()
  if (one === other) return
  if (kind < 0.6) {
    cluster.network.hangUp(one, other)
    return
  }
  const others = NODES.filter((node) => node !== other)
  const links =
    kind < 0.8 ? [[one, other] as const] : others.flatMap((node) => [[node, other] as const, [other, node] as const])
  for (const link of links) cluster.network.cut(...link)
  await cluster.run(random.next() * 3000)
  for (const link of links) cluster.network.heal(...link)
}

test.each(CASES)(
  'a %s consumer at one node gets all messages once the network has healed, and can use all its credit (seed %i)',
  { tags: 'long' },
  async (kind, seed) => {
    const isSlow = kind === 'slow'
    const random = new SeededRandom(seed)
    const credit = [1, 2, 6][seed % 3] ?? 0
    const slow = new SlowIntroductions()
    const cluster = new TestCluster(NODES, 4, { network: slow.network })
    await cluster.run(4000)
    slow.begin(cluster, () => (random.next() < 0.5 ? 0 : random.next() * 400))
    const [producer, consumer] = [cluster.application(true), cluster.applicationAt('n1')]
    const [sent, received] = [new Set<string>(), new Set<string>()]
    let held: number | undefined
    let keys = 0
    const send = (count: number): void => {
      for (const key of Array.from({ length: count }, () => `k${keys++}`))
        producer.queues.send(QUEUE, { ...PLAIN, key, payload: Uint8Array.of(1) }, {}).then(
          () => sent.add(key),
          () => {},
        )
    }
    const work = async (): Promise<void> => {
      for await (const message of consumer.queues.consume(QUEUE, {
        consumer: 'worker',
        credit,
        begins: isSlow || seed % 2 === 0,
      })) {
        received.add(message.key)
        if (isSlow) message.begin?.(() => {})
        const acknowledge = (): void => void message.acknowledge({}).catch(() => {})
        if (held === undefined)
          cluster.queue.at(cluster.queue.now() + random.next() * (isSlow ? 400 : 100), acknowledge)
        else held++
      }
    }
    void work()
    for (let step = 0; step < 30; step++) {
      send(Math.floor(random.next() * (isSlow ? 4 : 3) * credit))
      await cluster.run(random.next() * 40)
      await disturb(cluster, random)
      await cluster.run(random.next() * 600)
    }
    await cluster.run(60_000)
    expect(sent.size).toBeGreaterThan(0)
    expect([...sent].filter((key) => !received.has(key))).toEqual([])
    held = 0
    send(80)
    await cluster.run(4000)
    expect(held).toBeGreaterThanOrEqual(credit)
  },
)
