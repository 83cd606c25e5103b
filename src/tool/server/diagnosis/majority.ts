/** Names the shards without a majority, and the remedies in the order of the data that they keep. */

import { missingVoters, withoutMajority } from '../../../api/runtime/health.ts'
import type { ClusterStatus, GroupStatus } from '../../../contract/contract.ts'

export function describeLoss(status: ClusterStatus): string {
  const lost = withoutMajority(status)
  const start = `Start ${missingVoters(status, lost).join(', ')} with the same disks, which loses nothing.`
  const found = `NO_QUORUM shard ${shardsOf(lost)}: a majority of the replicas is out of reach. ${start}`
  return `${found} If the disks are lost, ${lastResort(status, lost)}.`
}

function lastResort({ backup, groups }: ClusterStatus, lost: readonly GroupStatus[]): string {
  const shards = lost.filter(({ shard }) => shard !== 'meta')
  const gone = shards.filter(({ survivors }) => survivors?.length === 0)
  const restore = `restore ${backup === undefined ? 'your last backup' : `the last backup in ${backup.target}`} into a new cluster`
  if (gone.length === 0) {
    const survivors = [...new Set(shards.flatMap((group) => group.survivors ?? []))]
    const copies = survivors.length === 0 ? 'the remaining copies' : `the copies on ${survivors.join(', ')}`
    return `run \`troupe recover\`: ${copies} keep more writes than a restored backup`
  }
  if (gone.length === groups.length - 1) return `${restore}, because no node that is up has any shard`
  return `${restore}, because no node that is up has shard ${shardsOf(gone)}. \`troupe recover\` keeps the newer writes of the other shards, and leaves these empty`
}

/** Names each shard, with a range for three or more in a row. */
function shardsOf(groups: readonly GroupStatus[]): string {
  const numbers = groups.flatMap(({ shard }) => (shard === 'meta' ? [] : shard)).sort((one, other) => one - other)
  const runs: number[][] = []
  for (const number of numbers) {
    const last = runs.at(-1)
    if (last?.at(-1) === number - 1) last.push(number)
    else runs.push([number])
  }
  const names = runs.map((run) => (run.length < 3 ? run.join(', ') : `${run[0]} to ${run.at(-1)}`))
  return [...(numbers.length < groups.length ? ['meta'] : []), ...names].join(', ')
}
