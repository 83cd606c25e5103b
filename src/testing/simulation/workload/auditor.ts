/** Creates a program without faults that observes a workload, and checks the result at the end. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { Program, ProgramContext } from '../cluster/program.ts'

/** The state that the programs of a workload share with their auditor. */
export interface Audited {
  /** The names of the programs that have not returned. */
  readonly working: Set<string>
  isAudited: boolean
}

type Audit = (troupe: Troupe, context: ProgramContext) => Promise<void>

/**
 * Creates the auditor of a workload.
 *
 * @param audit runs once, after the other programs have returned
 * @param observe runs repeatedly before that
 */
export function auditor(log: Audited, audit: Audit, observe: Audit = (_, { sleep }) => sleep(100)): Program {
  return {
    name: 'auditor',
    isSpared: true,
    async run(troupe, context) {
      while (!context.closing.aborted || log.working.size > 0) await observe(troupe, context)
      await audit(troupe, context)
      log.isAudited = true
    },
  }
}
