/** The facet with which tools ask each node of a cluster about itself. */

import type { NodeAnswers, NodeQuestion } from '../../telemetry/node/facts.ts'
import type { MemberChange, MemberProgress } from '../model/member.ts'
import type { CallOptions } from './call.ts'

export interface Nodes {
  /**
   * Asks one node about itself, or with `''` any node. Resolves with undefined if the node is out of reach, or does not
   * know the question.
   */
  ask<Type extends NodeQuestion['type']>(
    node: string,
    question: Extract<NodeQuestion, { readonly type: Type }>,
    options: CallOptions,
  ): Promise<NodeAnswers[Type] | undefined>

  /**
   * Asks the cluster to change its members. Resolves at once with the progress: ask again until the change is done.
   * Rejects with `NOT_FOUND` for an unknown node, and with `CONFLICT` if the change would leave too few copies of the
   * data.
   */
  change(change: MemberChange, options: CallOptions): Promise<MemberProgress>
}
