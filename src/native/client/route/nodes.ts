/** Asks single nodes about themselves. Any node forwards the question. */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { CallOptions, Nodes } from '../../../contract/contract.ts'
import type { MemberChange, MemberProgress } from '../../../contract/model/member.ts'
import type { NodeAnswers, NodeQuestion } from '../../../telemetry/node/facts.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { readJson } from './json.ts'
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

const CHANGE: Verb<MemberProgress> = {
  operation: OPERATION.members,
  isWrite: false,
  isForAnyNode: true,
  encode(writer: ByteWriter, { value }: Operation<MemberProgress>): void {
    writer.raw(value)
  },
  decode(bytes): MemberProgress {
    const answer = readJson(bytes, 'the progress of a change of members') as Partial<MemberProgress>
    return { ...answer, isDone: answer.isDone === true, replicas: Number(answer.replicas) }
  },
}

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
    try {
      const answer = await this.#router.submit(new Operation(INSPECT, { key: node, value }), options)
      return (answer ?? undefined) as NodeAnswers[Type] | undefined
    } catch (error) {
      // Nodes of earlier versions do not know questions about nodes.
      if (isTroupeError(error, 'UNSUPPORTED')) return undefined
      throw error
    }
  }

  change(change: MemberChange, options: CallOptions): Promise<MemberProgress> {
    return askForChange(this.#router, change, options)
  }
}
