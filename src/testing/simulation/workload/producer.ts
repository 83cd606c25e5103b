/** Creates a program that repeats a call, with a random pause after each, until the faults are over. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { Millis } from '../../../base/time.ts'
import type { Program, ProgramContext } from '../cluster/program.ts'

export interface ProducerPlan {
  /** The names of producers that have not finished. */
  readonly working: Set<string>
  /** The mean pause between two calls. Pauses are exponentially distributed. */
  readonly pauseMs: Millis
  /** Makes the call. `number` counts from 0 in each start of the program. */
  readonly make: (context: ProgramContext, number: number, troupe: Troupe) => Promise<unknown>
}

export function producer(name: string, { working, pauseMs, make }: ProducerPlan): Program {
  return {
    name,
    async run(troupe, context) {
      const { random, closing, sleep } = context
      working.add(name)
      for (let number = 0; !closing.aborted; number++) {
        await make(context, number, troupe)
        await sleep(-pauseMs * Math.log(1 - random.next()))
      }
      working.delete(name)
    },
  }
}
