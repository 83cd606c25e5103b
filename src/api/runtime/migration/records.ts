/** Reads the records of topics and the offsets of their groups, for any kind of target. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import type { CallOptions, GroupOffsets, ReadRecord } from '../../../contract/contract.ts'
import { recordsBehind } from '../../../contract/convention/topic.ts'
import { type MigrationPorts, PageSize, type Side } from './side.ts'

/** How long the members of groups may take to commit the last records of a frozen source. */
const COMMIT_MS: Millis = 1000
const POLL_MS: Millis = 50

/** The offsets of a partition from `from` (included) to `until` (excluded). */
export interface Stretch {
  readonly topic: string
  readonly partition: number
  readonly from: bigint
  readonly until: bigint
}

export async function* recordsOf({ driver }: Side, stretch: Stretch, call: CallOptions): AsyncGenerator<ReadRecord[]> {
  const { topic, partition, until } = stretch
  const read = driver.topicAdmin.read?.bind(driver.topicAdmin)
  if (read === undefined) throw new TroupeError('UNSUPPORTED', `the driver '${driver.name}' cannot read single records`)
  const size = new PageSize()
  for (let { from } = stretch; from < until;) {
    const limit = Math.min(size.items, Number(until - from))
    const records = (await read(topic, { partition, from, limit }, call)).filter(({ offset }) => offset < until)
    const last = records.at(-1)
    if (last === undefined) return
    yield records
    size.saw(records.map(({ payload }) => payload))
    from = last.offset + 1n
  }
}

/** Returns the groups of each topic in a frozen source, once their members have had a moment to catch up. */
export async function finalGroups(
  ports: MigrationPorts,
  topics: readonly string[],
): Promise<Map<string, readonly GroupOffsets[]>> {
  const { source, call, clock } = ports
  const isBusy = ({ members, partitions }: GroupOffsets): boolean =>
    members.length > 0 && partitions.some((partition) => recordsBehind(partition) > 0)
  const deadline = clock.now() + COMMIT_MS
  const all = new Map<string, readonly GroupOffsets[]>()
  for (const topic of topics) {
    let groups = await source.driver.topicAdmin.groups(topic, call)
    while (groups.some(isBusy) && clock.now() < deadline) {
      await pause(ports, POLL_MS, call.signal)
      groups = await source.driver.topicAdmin.groups(topic, call)
    }
    all.set(topic, groups)
  }
  return all
}
