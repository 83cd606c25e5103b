/**
 * The `unattended` workload: a platform runs the replicas of an application, and no operator helps. It scales and deploys
 * them at any time. Whenever the cluster is at rest, a replica may also be killed, lose its disk, fill it, or get a wrong
 * clock. Each acknowledged request must take effect once, and only the death of a replica may fail a request.
 */

import type { Millis } from '../../../src/base/time.ts'
import { QUIET, type Scenario } from '../../../src/testing/simulation/world/scenario.ts'
import type { Workload, WorkloadPorts } from '../workload.ts'
import { type Service, serviceWorkload } from './service.ts'

const MOST_REPLICAS = 7
const DAY_MS: Millis = 86_400_000

/** Lets three nodes begin on a sound network. The workload causes all faults itself, and needs time for them. */
export function withPlatform({ limits: _limits, ...scenario }: Scenario): Scenario {
  const network = { ...QUIET, delayMs: scenario.network.delayMs }
  const virtualSeconds = 4 * scenario.virtualSeconds
  return { ...scenario, nodes: 3, founders: 3, faults: [], network, virtualSeconds, diskBytes: 8 * 2 ** 20 }
}

export function unattendedWorkload({ cluster, scenario }: WorkloadPorts): Workload {
  // In every fourth seed, all replicas keep data.
  cluster.settings = { choosesRoles: scenario.seed % 4 !== 3, replacesEmptied: true, takeOverAfterMs: 12_000 }
  return serviceWorkload(cluster, (service) => service.anyOf([scale, deploy, accident])(service))
}

async function scale(service: Service): Promise<void> {
  const { cluster, context, replicas, fleet } = service
  const fewest = cluster.settings.choosesRoles && cluster.scenario.seed % 4 === 2 ? 1 : 3
  const wanted = fewest + context.random.below(MOST_REPLICAS + 1 - fewest)
  const added = Array.from({ length: Math.max(0, wanted - replicas.size) }, () =>
    service.start(context.random.next() < 0.5 ? fleet.parked[0] : undefined),
  )
  await Promise.all(added)
  while (replicas.size > wanted && !context.closing.aborted) await service.stop(service.anyOf(service.nodes))
}

async function deploy(service: Service): Promise<void> {
  const { cluster, context, nodes: outdated } = service
  const ways = ['restart', 'surge', ...(cluster.settings.choosesRoles ? ['rename', 'wipe'] : [])]
  const way = service.anyOf(outdated.length < 3 ? ['surge'] : ways)
  for (const node of outdated) {
    if (context.closing.aborted) return
    if (way === 'surge') await service.start()
    await service.stop(node)
    if (way === 'wipe') cluster.wipe(node)
    if (way !== 'surge') await service.start(way === 'rename' ? undefined : node)
  }
}

async function accident(service: Service): Promise<void> {
  const { cluster } = service
  const { sleep, now, random } = service.context
  if (service.replicas.size < 3) return
  await service.rest()
  const kind = service.anyOf(['kill', 'wipe', 'fill', 'clock', ...(cluster.settings.choosesRoles ? ['lose'] : [])])
  const [node, from, duration] = [service.anyOf(service.nodes), now(), 20_000 * random.next()]
  cluster.trace.record(`accident ${kind} ${node}`)
  if (kind === 'fill') {
    cluster.storageOf(node).crowd()
    await sleep(duration)
    cluster.storageOf(node).repair()
  } else if (kind === 'clock') {
    const error = service.anyOf([DAY_MS, -DAY_MS])
    cluster.stepClock(node, error)
    await sleep(duration)
    cluster.stepClock(node, -error)
  } else {
    service.kill(node)
    if (kind === 'wipe') cluster.wipe(node)
    await sleep(duration)
    await service.start(kind === 'lose' ? undefined : node)
    service.accidents.push({ from, until: now() })
  }
}
