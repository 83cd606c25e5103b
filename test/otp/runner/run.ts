/** Runs a scenario for actors in virtual time, and returns its trace, which is compared with that of Erlang's OTP. */

import type { ActorRef } from '../../../src/api/actor/process/actor-ref.ts'
import type { ProcessSelf } from '../../../src/api/actor/process/plain.ts'
import { blueprintOf, spawn } from '../../../src/api/actor/process/spawn.ts'
import { Command } from './processes.ts'
import type { Scenario } from './scenario.ts'
import { Stage } from './stage.ts'
import { Steps } from './steps.ts'

/**
 * The trace of a scenario: one list of events for the start, one for each step, and last the processes that are left.
 */
export type Trace = readonly (readonly string[])[]

export async function runScenario({ processes, steps, unordered = [] }: Scenario): Promise<Trace> {
  const stage = new Stage()
  const doer = new Steps(stage)
  const tester = await startTester(stage)
  const trace: (readonly string[])[] = []
  const note = async (wait = 0): Promise<void> => {
    const events = await stage.events(wait)
    trace.push(unordered.reduce(sortGroup, events))
  }
  const started = new Promise<void>((resolve) => {
    tester.send(
      new Command(async (self) => {
        for (const spec of processes) await doer.start(self, spec, false)
        resolve()
      }),
    )
  })
  await stage.until(started)
  await note()
  for (const step of steps) {
    await doer.act(tester, step)
    await note(step.wait)
  }
  trace.push([['left', ...stage.left()].join(' ')])
  stage.program.kill()
  return trace
}

/** Starts the process that starts all others and does the steps that no other process does. */
async function startTester({ program, time }: Stage): Promise<ActorRef> {
  const tester = async (self: ProcessSelf): Promise<void> => {
    self.trapExits = true
    for (;;) {
      const command = await self.receive<Command>((message) => message instanceof Command)
      await command.run(self)
    }
  }
  const started = spawn(program, blueprintOf(program, tester), {}, undefined)
  time.step(time.now())
  return started
}

/** Sorts the events that begin with one of these texts. All others keep their places. */
function sortGroup(events: readonly string[], group: readonly string[]): readonly string[] {
  const isOfGroup = (event: string): boolean => group.some((beginning) => event.startsWith(beginning))
  const sorted = events.filter(isOfGroup).sort()
  return events.map((event) => (isOfGroup(event) ? (sorted.shift() ?? event) : event))
}
