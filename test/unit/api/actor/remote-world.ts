/** Two programs at different nodes of a cluster, in virtual time. */

import type { EntityDefinition } from '../../../../src/api/entity/definition/entity.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import type { CompleteDriver } from '../../../../src/contract/middleware/complete.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { TestCluster } from '../../native/engine/cluster/cluster.ts'

export interface RemoteWorld {
  readonly cluster: TestCluster
  /** Opens a program at a node, or a client of all nodes. */
  readonly open: (node?: string, entities?: readonly EntityDefinition[]) => Opened
  /** Advances virtual time until the promise settles, for at most a minute. */
  readonly settled: <Value>(promise: Promise<Value>) => Promise<Value>
}

export interface Opened {
  readonly troupe: Troupe
  readonly driver: CompleteDriver
  readonly warnings: readonly string[]
}

export async function openRemoteWorld(nodes: readonly string[] = ['n1', 'n2']): Promise<RemoteWorld> {
  const cluster = new TestCluster(nodes)
  await cluster.run(500)
  return {
    cluster,
    open: (node, entities = []) => {
      const driver = node === undefined ? cluster.application(true) : cluster.applicationAt(node)
      const computer = cluster.computerOf(driver)
      const warnings: string[] = []
      const log = new Log({ wallTime: () => computer.wallTime() }, ({ message }) => warnings.push(message))
      const ports = { clock: computer, scheduler: computer, random: cluster.random.fork(), log }
      return { troupe: createTroupe({ driver, entities, ...ports }), driver, warnings }
    },
    settled: async (promise) => {
      let isSettled = false
      const settle = (): void => {
        isSettled = true
      }
      promise.then(settle, settle)
      const end = cluster.queue.now() + 60_000
      while (!isSettled && cluster.queue.now() < end) await cluster.run(1)
      if (!isSettled) throw new Error('the promise has not settled within a minute')
      return promise
    },
  }
}
