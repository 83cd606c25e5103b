/** Begins runs as earlier versions do. */

import { readRecords, rowOf, writeRow } from '../../../../src/api/workflow/history/codec.ts'
import { decodeHead, encodeHead } from '../../../../src/api/workflow/history/head.ts'
import { recordOf } from '../../../../src/api/workflow/history/record.ts'
import { ByteWriter } from '../../../../src/base/binary/bytes.ts'
import type { RunHandle, WorkflowDefinition } from '../../../../src/entry/index.ts'
import type { Stage } from './stage.ts'

/** Stores the next change of a run as an earlier version does: it has taken the run. Only 0.5.0 names its rules. */
export function writeAs(stage: Stage, version: string): void {
  stage.around = (commit, effects) => {
    const written = effects.at(-1) as { value: Uint8Array }
    const [head, writer] = [decodeHead(written.value), new ByteWriter()]
    for (const record of readRecords(head.tail))
      if (record.type !== 'rules') writeRow(writer, rowOf({ ...record, isFormer: version === '0.3.0' }))
    if (version === '0.5.0') writeRow(writer, rowOf(recordOf({ type: 'rules', version: 5 } as const, head.startedAt)))
    const value = encodeHead({ ...head, version: 1, keep: 1e9, tail: writer.copy() }, writer)
    Object.assign(written, { value, hunks: undefined })
    stage.around = (next) => next()
    return commit()
  }
}

export async function begunBy<Input, Result, Signals>(
  stage: Stage,
  version: string,
  workflow: WorkflowDefinition<Input, Result, Signals>,
  input?: Input,
): Promise<RunHandle<Result, Signals>> {
  writeAs(stage, version)
  const run = await stage.start(stage.open(), workflow, input)
  stage.open(workflow)
  await stage.world.pass(1)
  return run
}
