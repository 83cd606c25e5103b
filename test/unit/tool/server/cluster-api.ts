/** HTTP servers at the nodes of a cluster, in virtual time. */

import { openRemoteWorld, type RemoteWorld } from '../../api/actor/remote-world.ts'
import { TestApi } from './api.ts'

export interface ApiWorld extends RemoteWorld {
  /** Starts the HTTP server of a node. */
  readonly serve: (node: string) => Promise<TestApi>
}

export async function openApiWorld(nodes: readonly string[] = ['n1']): Promise<ApiWorld> {
  const world = await openRemoteWorld(nodes)
  const { cluster, settled } = world
  const serve = (node: string): Promise<TestApi> => {
    const driver = cluster.applicationAt(node)
    return settled(TestApi.open(cluster.computerOf(driver), { driver, seed: cluster.random.below(2 ** 32) }))
  }
  return { ...world, serve }
}
