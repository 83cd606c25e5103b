import { malformed } from '../../base/binary/bytes.ts'
import type { CallOptions, GroupLag, Measures } from '../../contract/contract.ts'
import type { NodeMeasures } from '../../contract/model/measures.ts'
import { OPERATION } from '../format/wire/request.ts'
import { readJson } from './route/json.ts'
import { Operation, type Verb } from './route/operation.ts'
import type { Router } from './route/router.ts'

const MEASURES: Verb<NodeMeasures> = {
  operation: OPERATION.measures,
  isWrite: false,
  isForAnyNode: true,
  encode(): void {},
  decode(bytes: Uint8Array): NodeMeasures {
    const measures = readJson(bytes, 'the measures of a node')
    if (typeof measures !== 'object' || measures === null || !('queues' in measures))
      throw malformed('the measurements of a node must contain its queues')
    return measures as NodeMeasures
  },
}

/**
 * Asks the node of this process for the figures of its shards.
 *
 * @param lagOf asks the leaders of the topic's partitions how far a group is behind
 */
export async function askMeasures(
  router: Router,
  lagOf: (topic: string, group: string) => Promise<GroupLag>,
  options: CallOptions,
): Promise<Measures> {
  const { groups, ...measures } = await router.submit(new Operation(MEASURES, {}), options)
  const lags = groups.map((key) => {
    const at = key.lastIndexOf('/')
    return lagOf(key.slice(0, at), key.slice(at + 1))
  })
  // A group whose partitions have no leader at the moment is missing in the answer.
  const known = await Promise.allSettled(lags)
  return { ...measures, groups: known.flatMap((lag) => (lag.status === 'fulfilled' ? [lag.value] : [])) }
}
