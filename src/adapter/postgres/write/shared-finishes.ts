/** Lets the acknowledgements of a queue share a statement, together with their effects and results. */

import { PostgresBatches } from '../connection/batches.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesArray, numbersArray } from '../connection/encoding.ts'
import { causeOf, isRefusal } from '../connection/failure.ts'
import { effectsPassLine, effectValues, type PreparedEffects, parametersAfter, sizeOf } from './effects.ts'
import type { Lease } from './settling.ts'

const FINISH_ALL: Statement = {
  text: `SELECT @.finish_all(${parametersAfter(7)}) WHERE ${effectsPassLine(7)}`,
  isWrite: true,
  isPrepared: true,
}

export interface Finish extends Lease {
  readonly effects: PreparedEffects
  /** The value for the flows that wait for the message. */
  readonly arrival: Uint8Array | undefined
  readonly result: Uint8Array | undefined
  readonly resultMs: number | undefined
}

/** The answer is false if the server has refused one of a statement's calls. Each then needs a statement of its own. */
export function sharedFinishes(database: Database): PostgresBatches<Finish, boolean> {
  return new PostgresBatches<Finish, boolean>(database.calls, {
    concurrency: 2,
    flush: 'turn',
    isWrite: true,
    uniqueOf: ({ id }) => `${id}`,
    bytesOf: ({ effects, arrival }) => sizeOf(effects) + 2 * (arrival?.length ?? 0),
    async send(queue, finishes, signal) {
      const all = finishes.map(({ effects }) => effects)
      const joined: PreparedEffects = {
        maps: all.flatMap(({ maps }) => maps),
        calls: all.flatMap(({ calls }) => calls),
        targets: all.flatMap(({ targets }) => targets),
        messages: all.flatMap(({ messages }) => messages),
        records: all.flatMap(({ records }) => records),
        topics: [],
      }
      const values = [
        queue,
        numbersArray(finishes.map(({ id }) => id)),
        numbersArray(finishes.map(({ token }) => token)),
        bytesArray(finishes.map(({ arrival }) => arrival)),
        bytesArray(finishes.map(({ result }) => result)),
        numbersArray(finishes.map(({ resultMs }) => resultMs)),
        numbersArray(all.flatMap(({ targets }, at) => targets.map(() => at))),
        ...effectValues(joined),
        null,
      ]
      const isDone = await database.attempt(FINISH_ALL, values, signal).then(
        () => true,
        (error: unknown) => (isRefusal(causeOf(error)) ? false : Promise.reject(error)),
      )
      return finishes.map(() => isDone)
    },
  })
}
