/** A client that uses a single node, on whichever side of a cut network that is. */

import { createTroupe } from '../api/runtime/open-troupe.ts'
import type { Troupe } from '../api/runtime/troupe.ts'
import type { Millis } from '../base/time.ts'
import { type ClientSettings, openClientDriver } from './client-driver.ts'

export interface NodeClient {
  readonly troupe: Pick<Troupe, 'map' | 'cluster'>
  /**
   * Cuts the node off from others for `duration`, which may be 0 to end the cut. The node refuses this unless `cluster`
   * is the name of its cluster.
   */
  split(cluster: string, others: readonly string[], duration: Millis): Promise<void>
  close(): Promise<void>
}

const PATIENCE_MS: Millis = 5_000

export async function openNodeClient(settings: ClientSettings): Promise<NodeClient> {
  const { close, ...parts } = await openClientDriver(settings, false)
  const troupe = createTroupe({ ...parts, close })
  return {
    troupe,
    split: async (cluster, others, duration) => {
      const question = { type: 'split', cluster, others, duration } as const
      await parts.driver.nodes.ask('', question, { timeout: PATIENCE_MS })
    },
    close: () => troupe.close(),
  }
}
