/** Asks nodes about themselves and the cluster, and changes the members. Any node takes these calls. */

import { type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { CallOptions, ClusterStatus, GroupLag, Measures, Nodes } from '../../../contract/contract.ts'
import type { NodeMeasures } from '../../../contract/model/measures.ts'
import type { MemberChange, MemberProgress } from '../../../contract/model/member.ts'
import type { NodeAnswers, NodeQuestion } from '../../../telemetry/node/facts.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { anyNodeVerb, readJson } from './body.ts'
import { Operation, type Verb } from './operation.ts'
import type { Router } from './router.ts'

const INSPECT: Verb<unknown> = {
  operation: OPERATION.inspect,
  isWrite: false,
  isForAnyNode: true,
  encode(writer: ByteWriter, { key, value }: Operation<unknown>): void {
    writer.text(key)
    writer.raw(value)
  },
  decode: (bytes) => readJson(bytes, 'the answer of a node'),
}

const CHANGE = anyNodeVerb(OPERATION.members, (bytes): MemberProgress => {
  const answer = readJson(bytes, 'the progress of a change of members') as Partial<MemberProgress>
  return { ...answer, isDone: answer.isDone === true, replicas: Number(answer.replicas) }
})

export function askForChange(router: Router, change: MemberChange, options: CallOptions): Promise<MemberProgress> {
  // JSON writes a limit of Infinity as null.
  const value = new TextEncoder().encode(JSON.stringify(change))
  return router.submit(new Operation(CHANGE, { value }), options)
}

export class NativeNodes implements Nodes {
  readonly #router: Router

  constructor(router: Router) {
    this.#router = router
  }

  async ask<Type extends NodeQuestion['type']>(
    node: string,
    question: Extract<NodeQuestion, { readonly type: Type }>,
    options: CallOptions,
  ): Promise<NodeAnswers[Type] | undefined> {
    const value = new TextEncoder().encode(JSON.stringify(question))
    const answer = await this.#router.submit(new Operation(INSPECT, { key: node, value }), options)
    return (answer ?? undefined) as NodeAnswers[Type] | undefined
  }

  change(change: MemberChange, options: CallOptions): Promise<MemberProgress> {
    return askForChange(this.#router, change, options)
  }
}

const STATUS = anyNodeVerb(OPERATION.status, (bytes): ClusterStatus => {
  const status = readJson(bytes, 'a status')
  if (!isStatus(status)) throw malformed('the status of a cluster must have lists of its members and groups')
  return status
})

export function askStatus(router: Router, options: CallOptions): Promise<ClusterStatus> {
  return router.submit(new Operation(STATUS, {}), options)
}

/** Checks only that both lists exist: the status comes from an engine whose version fits the driver's. */
function isStatus(status: unknown): status is ClusterStatus {
  if (typeof status !== 'object' || status === null) return false
  return 'members' in status && Array.isArray(status.members) && 'groups' in status && Array.isArray(status.groups)
}

const MEASURES = anyNodeVerb(OPERATION.measures, (bytes): NodeMeasures => {
  const measures = readJson(bytes, 'the measures of a node')
  if (typeof measures !== 'object' || measures === null || !('queues' in measures))
    throw malformed('the measurements of a node must contain its queues')
  return measures as NodeMeasures
})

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
  router.own?.checkInUse()
  const lags = groups.map((key) => {
    const at = key.lastIndexOf('/')
    return lagOf(key.slice(0, at), key.slice(at + 1))
  })
  // A group whose partitions have no leader at the moment is missing in the answer.
  const known = await Promise.allSettled(lags)
  const given = known.flatMap((lag) => (lag.status === 'fulfilled' ? [lag.value] : []))
  return { ...measures, groups: given, omittedGroups: (measures.omittedGroups ?? 0) + known.length - given.length }
}
