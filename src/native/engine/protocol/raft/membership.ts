/**
 * Changes the members of a group by joint consensus (Raft thesis §4.3). First, the old and the new voters decide
 * together, each with a majority of their own. Once the entry that says so is committed, a second one leaves the
 * decisions to the new voters. So at no time can old and new voters decide without each other.
 */

import type { NodeId } from '../../../../base/identity.ts'
import { encodeConfiguration } from './configuration.ts'
import type { Leadership } from './leadership.ts'
import type { Configuration, RaftRequest } from './message.ts'
import type { Replica } from './replica.ts'
import { startTransfer } from './transfer.ts'

type Change = Extract<RaftRequest, { readonly type: 'change-members' }>

/**
 * Begins a change. Requests are ignored while another change or a transfer is in progress, and until an entry of the
 * leader's own term is committed: before, the leader cannot know whether the last change is (Raft thesis §4.1).
 */
export function changeMembers(replica: Replica, leadership: Leadership, { voters, learners }: Change): void {
  const { incoming } = replica.configuration
  if (leadership.transfer !== undefined || !hasSettled(replica, leadership) || isChanging(replica)) return
  const isSame = voters.length === incoming.length && voters.every((voter) => incoming.includes(voter))
  // Learners have no vote, so they can change in one step.
  appendConfiguration(replica, { incoming: voters, outgoing: isSame ? [] : incoming, learners })
}

/**
 * Ends a change once it is committed. Only a leader that stays a voter may end it: as a leader without a vote it could
 * not campaign again, and the others would go on trusting it as long as its node answers.
 */
export function finishChange(replica: Replica, leadership: Leadership): void {
  if (!isChanging(replica) || leadership.transfer !== undefined || !hasSettled(replica, leadership)) return
  const { incoming, learners } = replica.configuration
  if (incoming.includes(replica.self)) appendConfiguration(replica, { incoming, outgoing: [], learners })
  else handOver(replica, leadership, incoming)
}

/** Goes on without a majority. This is safe only if the old voters can never elect a leader again. */
export function takeOver(replica: Replica, request: Extract<RaftRequest, { readonly type: 'take-over' }>): void {
  const { term, learners, payloads } = request
  if (replica.recovery !== undefined) replica.outbox.event({ type: 'recovered', term, index: replica.commit })
  replica.recovery = undefined
  replica.becomeFollower(term, undefined)
  // The new voter comes last, so that no crash leaves a group that serves without the commands.
  for (const payload of payloads) replica.appendOwn('command', payload)
  appendConfiguration(replica, { incoming: [replica.self], outgoing: [], learners })
  replica.campaignSoon()
}

function isChanging({ configuration }: Replica): boolean {
  return configuration.outgoing.length > 0
}

/** Whether the present configuration and an entry of the leader's own term are committed. */
function hasSettled({ commit, configurations }: Replica, { noopIndex }: Leadership): boolean {
  return commit >= Math.max(configurations.present.index, noopIndex)
}

function appendConfiguration(replica: Replica, configuration: Configuration): void {
  replica.appendOwn('configuration', encodeConfiguration(configuration))
}

/**
 * Hands the leadership to one of these voters. Chooses at random, so that a voter that cannot take over is not asked
 * again and again.
 */
function handOver(replica: Replica, leadership: Leadership, voters: readonly NodeId[]): void {
  const able = leadership.peers.filter(
    ({ node, connected, match }) => connected && match >= replica.commit && voters.includes(node),
  )
  const successor = able[Math.floor(replica.random.next() * able.length)]
  if (successor !== undefined) startTransfer(replica, leadership, successor.node)
}
