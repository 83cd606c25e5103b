/** Stops all actors of a program at its shutdown. */

import type { Millis } from '../../../base/time.ts'
import { waitAtMost } from '../../data/waiting.ts'
import { ENVELOPE, Envelope } from './envelope.ts'
import type { Process } from './process.ts'
import type { Program } from './program.ts'
import { referenceTo } from './reference.ts'

/** For how long older actors wait for newer ones in all, whose clean-up may need them. At most a fifth of the time. */
const ORDER_MS: Millis = 1000

/**
 * Lets all actors end. An actor that another one has started ends by the rules of that one. Kills and reports the
 * actors that still run after `timeout`.
 */
export async function stopActors(program: Program, timeout: Millis): Promise<void> {
  program.isStopping = true
  const orderEnd = program.clock.now() + Math.min(ORDER_MS, timeout / 5)
  await waitAtMost(program, timeout, stopAll(program, orderEnd))
  for (const { type } of program.processes) program.observer.killed?.(type, 'drain')
  program.kill()
}

/** Actors can outlive the one that has started them. Each round ends at least those that have no parent any more. */
async function stopAll(program: Program, orderEnd: Millis): Promise<void> {
  const { processes, clock } = program
  while (processes.size > 0) {
    const roots = new Set([...processes].filter(({ parent }) => !processes.has(parent as Process)))
    // The first of two linked actors to end would cut off the clean-up of the other.
    for (const root of roots) root.unlinkAll(roots)
    const ends: Promise<unknown>[] = []
    for (const sameType of byType(roots).reverse()) {
      const ended = Promise.all(sameType.reverse().map(stop))
      ends.push(ended)
      if (clock.now() < orderEnd) await waitAtMost(program, orderEnd - clock.now(), ended)
    }
    await Promise.all(ends)
  }
}

function byType(processes: Iterable<Process>): Process[][] {
  return [...Map.groupBy(processes, ({ type }) => type).values()]
}

function stop(process: Process): Promise<unknown> {
  const ended = referenceTo(process).ended()
  process.deliver(new Envelope(ENVELOPE.stop, '', 'shutdown'))
  return ended
}
