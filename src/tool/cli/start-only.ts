/** Runs `troupe start`. A node needs no other command, and shares its ES modules with the threads. */

import { START_COMMAND } from './command/node/start-command.ts'
import { runnerOf } from './runner.ts'
import { runInThisProcess } from './this-process.ts'

export function main(program: string): Promise<void> {
  return runInThisProcess(runnerOf([START_COMMAND]), program)
}
