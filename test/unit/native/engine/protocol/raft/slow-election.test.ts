import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { type Envelope, RaftCluster } from './scenario/raft-cluster.ts'

const VOTERS = ['a', 'b', 'c', 'd', 'e']
const SEEDS = 20

interface Delays {
  /** The shortest and longest time that a message takes. */
  readonly message: readonly [number, number]
  /** The shortest and longest time that a disk takes to write. */
  readonly write: readonly [number, number]
}

/** Returns when a majority first follows the same leader. Each delay is random. Messages of a link keep their order. */
function electSlowly(size: number, seed: number, delays: Delays): number {
  const voters = VOTERS.slice(0, size)
  const cluster = new RaftCluster({ voters, seed })
  const random = new SeededRandom(seed)
  const arrivals = new Map<Envelope, number>()
  const links = new Map<string, number>()
  const writes = new Map<string, number>()
  for (const name of voters) cluster.slowDisks.add(name)

  const later = ([least, most]: readonly [number, number]): number =>
    cluster.now + least + (most - least) * random.next()
  const schedule = (): void => {
    for (const envelope of cluster.network.filter((one) => !arrivals.has(one))) {
      const link = `${envelope.from}>${envelope.to}`
      const arrival = Math.max(links.get(link) ?? 0, later(delays.message))
      links.set(link, arrival)
      arrivals.set(envelope, arrival)
    }
    for (const name of voters) {
      if (writes.has(name) || cluster.machine(name).unsynced.length === 0) continue
      writes.set(name, later(delays.write))
    }
  }
  const isElected = (): boolean =>
    voters.some((leader) => voters.filter((name) => cluster.core(name).leader === leader).length > size / 2)

  while (!isElected()) {
    schedule()
    cluster.now = Math.max(cluster.now, Math.min(cluster.wakeAt, ...arrivals.values(), ...writes.values()))
    const { now } = cluster
    for (const [name, end] of writes) if (end <= now && writes.delete(name)) cluster.persist(name)
    for (const [envelope, arrival] of arrivals) {
      if (arrival <= now && arrivals.delete(envelope)) cluster.deliver(cluster.network.indexOf(envelope))
    }
    for (const name of voters) if (cluster.core(name).wakeAt <= now) cluster.wake(name)
    if (now > 120_000) break
  }
  return cluster.now
}

test.each([
  ['messages', 3, { message: [0, 1000], write: [0, 5] }],
  ['messages', 5, { message: [0, 1000], write: [0, 5] }],
  ['disks', 3, { message: [0, 5], write: [800, 1500] }],
  ['disks', 5, { message: [0, 5], write: [800, 1500] }],
] as const)(
  'if %s delay votes beyond the wait between two campaigns, %i replicas still elect a leader within 20 s',
  (_, size, delays) => {
    const times = Array.from({ length: SEEDS }, (_, at) => electSlowly(size, at + 1, delays))
    expect(Math.max(...times)).toBeLessThan(20_000)
  },
)
