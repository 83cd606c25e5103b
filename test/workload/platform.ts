/**
 * The `platform` workload: a platform obeys only readiness, and kills five seconds after its signal. Each replica has a
 * new name and an empty disk, and a copy takes longer than a stop may. Each acknowledged request must take effect once.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { Millis } from '../../src/base/time.ts'
import { LEAST_BYTES_PER_SECOND } from '../../src/contract/model/moves.ts'
import { Violation } from '../../src/testing/simulation/check/ledger.ts'
import type { Scenario } from '../../src/testing/simulation/world/scenario.ts'
import { simulateVariant, type WorkloadOptions, type WorkloadResult } from './runner/simulate-workload.ts'
import { type Service, serviceWorkload } from './unattended/service.ts'
import { withPlatform } from './unattended/unattended.ts'
import type { Workload, WorkloadPorts } from './workload.ts'

const KILL_MS: Millis = 5000
const BALLAST = defineMap<Uint8Array>('ballast')
/** At the lowest rate, one node sends this much in eight seconds. */
const [BALLAST_KEYS, BALLAST_BYTES] = [64, LEAST_BYTES_PER_SECOND / 8]

export function simulatePlatform(options: Omit<WorkloadOptions, 'workload'>): Promise<WorkloadResult> {
  return simulateVariant({ ...options, workload: 'unattended' }, { make: platformWorkload, special: inOneRegion })
}

/**
 * The replicas of a platform are in one region: five seconds would be too few round trips between continents. Their logs
 * outlast a copy, which could otherwise never catch up at the lowest rate.
 */
function inOneRegion(scenario: Scenario): Scenario {
  const { network, ...rest } = withPlatform(scenario)
  const [least, most] = network.delayMs
  return {
    ...rest,
    logBytes: 2 ** 20,
    diskBytes: 2 ** 26,
    network: { ...network, delayMs: [Math.min(least, 2), Math.min(most, 5)] },
  }
}

function platformWorkload({ cluster }: WorkloadPorts): Workload {
  cluster.settings = { choosesRoles: true }
  let isSlow = false
  return serviceWorkload(cluster, async (service) => {
    if (!isSlow) await slowCopies(service)
    isSlow = true
    const event = service.anyOf([blueGreen, roll, rollBack, crash, shrinkFromSeven, shrinkToOne])
    cluster.trace.record(`event ${event.name}`)
    await event(service)
  })
}

async function slowCopies(service: Service): Promise<void> {
  const { troupe } = service.anyOf([...service.replicas.values()])
  const keys = Array.from({ length: BALLAST_KEYS }, (_, key) => `${key}`)
  await Promise.all(keys.map((key) => troupe.map(BALLAST).set(key, new Uint8Array(BALLAST_BYTES))))
  await troupe.cluster.changeMoves({ bytesPerSecond: LEAST_BYTES_PER_SECOND })
}

function start(service: Service, count: number): Promise<readonly NodeId[]> {
  return Promise.all(Array.from({ length: count }, () => service.start()))
}

/** Signals some replicas at nearly the same time. */
async function stop(service: Service, nodes: readonly NodeId[]): Promise<void> {
  const { now, sleep, random } = service.context
  const stopOne = async (node: NodeId): Promise<void> => {
    await sleep(100 * random.next())
    const signalledAt = now()
    service.fleet.signal(node)
    await service.stop(node)
    if (now() - signalledAt > KILL_MS) throw new Violation(`${node} needs ${now() - signalledAt} ms for its stop`)
  }
  await Promise.all(nodes.map(stopOne))
  // A spare that takes a place is not ready while it copies.
  const others = service.nodes.filter((node) => service.replicas.get(node)?.state === 'serving')
  await service.until(() => others.find((node) => service.cluster.status(node)?.isCopying)?.concat(' still copies'))
}

async function blueGreen(service: Service): Promise<void> {
  const blue = service.nodes
  await start(service, service.anyOf([3, 3, 5]))
  await stop(service, blue)
}

/** Starts up to three replicas at a time, and stops the oldest whenever one of them is ready. */
async function roll(service: Service): Promise<void> {
  const outdated = [...service.nodes]
  const replaceAll = async (): Promise<void> => {
    for (let oldest = outdated.shift(); oldest !== undefined; oldest = outdated.shift()) {
      await service.start()
      await stop(service, [oldest])
    }
  }
  await Promise.all(Array.from({ length: 1 + service.context.random.below(3) }, replaceAll))
}

/** A deploy has replaced some replicas when it turns back. */
async function rollBack(service: Service): Promise<void> {
  const replaced = service.nodes.slice(0, 2)
  const faulty = await start(service, replaced.length)
  await stop(service, replaced)
  await start(service, replaced.length)
  await stop(service, faulty)
}

/** The replicas of a release crash while they copy. One of them is ready first, and so has replaced an old one. */
async function crash(service: Service): Promise<void> {
  const { now, sleep, random } = service.context
  await service.growToCopies()
  const [from, oldest] = [now(), service.nodes.slice(0, 1)]
  for (let tries = 0; tries < 4; tries++) {
    const node = await service.launch()
    await sleep(4000 * random.next())
    service.kill(node)
  }
  const lucky = await service.start()
  await stop(service, oldest)
  await sleep(4000 * random.next())
  service.kill(lucky)
  await service.start()
  service.accidents.push({ from, until: now() })
}

async function shrinkFromSeven(service: Service): Promise<void> {
  await start(service, 7 - service.replicas.size)
  const random = service.nodes.map((node) => ({ node, rank: service.context.random.next() }))
  const shuffled = random.sort((one, other) => one.rank - other.rank).map(({ node }) => node)
  await stop(service, service.anyOf([service.nodes, service.nodes.toReversed(), shuffled]).slice(3))
}

async function shrinkToOne(service: Service): Promise<void> {
  await stop(service, service.nodes.slice(3))
  await stop(service, service.anyOf([service.nodes, service.nodes.toReversed()]).slice(1))
  await start(service, 2)
}
