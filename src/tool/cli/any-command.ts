/** Runs any command. The bundle has this file as CommonJS, which loads only the parts that a command uses. */

import { run } from './run.ts'
import { runInThisProcess } from './this-process.ts'

export function main(program: string): Promise<void> {
  return runInThisProcess(run, program)
}
