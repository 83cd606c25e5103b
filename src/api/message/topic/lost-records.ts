/** Ends the loop of a consumer group that has lost records, before it can commit past them. */

import { TroupeError } from '../../../base/error.ts'
import type { RecordBatch, SkippedRecords } from '../../../contract/contract.ts'

const DONE = { done: true, value: undefined } as const

type Subscribe = (onSkipped: (skipped: SkippedRecords) => void) => AsyncIterable<RecordBatch>

/** The batch on which the application works can still be committed. The next one fails with `COMPACTED`. */
export function endingAtLoss(group: string, subscribe: Subscribe): AsyncIterable<RecordBatch> {
  const iterate = (): AsyncIterator<RecordBatch> => {
    let loss: TroupeError | undefined
    let wake: ((result: IteratorResult<RecordBatch>) => void) | undefined
    const batches = subscribe((skipped) => {
      loss ??= lossOf(group, skipped)
      wake?.(DONE)
    })[Symbol.asyncIterator]()
    const end = async (): Promise<IteratorResult<RecordBatch>> => (await batches.return?.()) ?? DONE
    const next = async (): Promise<IteratorResult<RecordBatch>> => {
      const result = await new Promise<IteratorResult<RecordBatch>>((resolve, reject) => {
        wake = resolve
        if (loss === undefined) batches.next().then(resolve, reject)
        else resolve(DONE)
      })
      if (loss === undefined) return result
      await end()
      throw loss
    }
    return { next, return: end }
  }
  return { [Symbol.asyncIterator]: iterate }
}

function lossOf(group: string, { topic, partition, count, next }: SkippedRecords): TroupeError {
  return new TroupeError(
    'COMPACTED',
    `a limit has deleted ${count} records of partition ${partition} before a group read them: '${group}' of '${topic}'. To go on without them, pass \`onSkipped\`, or end the members and run \`troupe topic reset ${topic} ${group} --to ${partition}:${next}\``,
  )
}
