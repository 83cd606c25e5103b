/** Concludes from the surveys of all remaining nodes which groups have lost their majority, and where their best copies are. */

import { required } from '../../../../base/assert.ts'
import { TroupeError } from '../../../../base/error.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import type { WallMillis } from '../../../../base/time.ts'
import { type LogPosition, ORIGIN, type Term } from '../../protocol/core.ts'
import { countVotes, isVoter } from '../../protocol/raft/quorum.ts'
import type { Survey, SurveyedReplica } from './step.ts'

export interface GroupSituation {
  readonly group: GroupId
  readonly shards: readonly number[]
  /** A `'stuck'` group can never elect a leader without the lost nodes. */
  readonly state: 'serving' | 'electing' | 'stuck'
  /** The leader, or else the newest copy; undefined if no copy is left. */
  readonly best: SurveyedReplica | undefined
  /** The node with that copy, or the one on which the group begins empty. */
  readonly node: NodeId
  readonly last: LogPosition
}

export interface Situation {
  readonly surveys: readonly Survey[]
  /** The survey with the latest shard map. */
  readonly newest: Survey
  /** The members that do not answer. */
  readonly lost: readonly string[]
  readonly meta: GroupSituation
  readonly groups: readonly GroupSituation[]
  readonly term: Term
  /** The time that most clocks have reached. */
  readonly now: WallMillis
}

/** Throws `DATA_DAMAGED` if the newest copy of a group that has lost its majority has failed. */
export function situationOf(surveys: readonly Survey[], lost: readonly string[]): Situation {
  const newest = required(surveys.toSorted((one, other) => other.epoch - one.epoch)[0], 'a survey')
  const all = surveys.flatMap(({ replicas }) => replicas)
  const judge = (group: GroupId, shards: readonly number[]): GroupSituation => {
    const replicas = all.filter((replica) => replica.group === group && replica.state !== 'failed')
    const leader = replicas.find((replica) => replica.isServing && hasMajority(replica, replicas))
    const best = leader ?? replicas.toSorted(newestFirst)[0]
    const last = best?.last ?? ORIGIN
    const state = leader ? 'serving' : replicas.some((replica) => canWin(replica, replicas)) ? 'electing' : 'stuck'
    const [failed] = all.filter((replica) => replica.group === group && replica.state === 'failed').sort(newestFirst)
    if (state === 'stuck' && failed !== undefined && (best === undefined || newestFirst(failed, best) < 0))
      throw newestFailed(failed.node, shards)
    return { group, shards, state, best, node: best?.node ?? newest.node, last }
  }
  return {
    surveys,
    newest,
    lost,
    meta: judge(META_GROUP, []),
    groups: newest.groups.map(([group, shards]) => judge(group, shards)),
    term: all.reduce((latest, { term }) => Math.max(latest, term), 0),
    now: required(surveys.toSorted((one, other) => other.now - one.now)[surveys.length >> 1], 'a survey').now,
  }
}

/** This is the order of Raft's elections. So the first copy has each entry that any other one has committed. */
function newestFirst({ last: one }: SurveyedReplica, { last: other }: SurveyedReplica): number {
  return other.term - one.term || other.index - one.index
}

function canWin(candidate: SurveyedReplica, replicas: readonly SurveyedReplica[]): boolean {
  const voters = replicas.filter((voter) => voter.state === 'whole' && newestFirst(candidate, voter) <= 0)
  return (
    voters.includes(candidate) && isVoter(candidate.configuration, candidate.node) && hasMajority(candidate, voters)
  )
}

function hasMajority({ configuration }: SurveyedReplica, replicas: readonly SurveyedReplica[]): boolean {
  return countVotes(configuration, (voter) => replicas.some(({ node }) => node === voter)) === 'won'
}

function newestFailed(node: NodeId, [shard]: readonly number[]): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    `${node} has the newest copy of shard ${shard ?? 'meta'}, and cannot read it: stop ${node}, run \`troupe repair\` on its directory, and start it again. If that does not help, stop it, and name it in --without`,
  )
}
