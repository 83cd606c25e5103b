/**
 * Describes the state of a cluster in two short sentences. They contain no number that changes while the state stays
 * the same.
 */

import type { ClusterAnswer } from '../src/tool/server/schema/answer/cluster.ts'
import { isLost } from './api/live.ts'
import { counted } from './number.ts'

/** Names the server that the page asks. */
export function silenceOf(answer: ClusterAnswer | undefined): string {
  return `${answer?.servedBy ?? location.host} does not answer.`
}

export function summaryOf(answer: ClusterAnswer): string {
  const { nodes, groups, engine, problems } = answer
  if (isLost.value) return `${silenceOf(answer)} The present state is unknown.`
  if (engine?.lacks.includes('nodes') === true) {
    const isFailing = problems.some(({ severity }) => severity === 'error')
    return `The engine ${engine.name} ${isFailing ? 'does not accept' : 'accepts'} writes.`
  }
  return `${nodesOf(nodes)} ${leadersOf(groups)}`
}

function nodesOf(nodes: ClusterAnswer['nodes']): string {
  const troubled = nodes.filter(({ state }) => state !== 'up')
  if (troubled.length === 0) return nodes.length === 1 ? 'The node is up.' : `All ${nodes.length} nodes are up.`
  return `${troubled.map(({ node, state }) => `${node} is ${state}`).join(', ')}.`
}

function leadersOf(groups: ClusterAnswer['groups']): string {
  const leaderless = groups.filter(({ leader }) => leader === undefined)
  if (leaderless.length === 0) return 'Every shard has a leader.'
  if (leaderless.length === groups.length) return 'No shard has a leader, so writes fail.'
  return `${counted(leaderless.length, 'shard')} without a leader, where writes fail.`
}
