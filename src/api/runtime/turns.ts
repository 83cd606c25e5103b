/** Runs long work in short turns, so that the other work of the thread does not wait for the end. */

import type { Millis, TimePorts } from '../../base/time.ts'

const TURN_MS: Millis = 2

/** Collects the items of a generator, for at most 2 ms in each turn of the event loop. */
export async function collectInTurns<Item>(items: Iterable<Item>, { clock, scheduler }: TimePorts): Promise<Item[]> {
  const collected: Item[] = []
  let end = clock.now() + TURN_MS
  for (const item of items) {
    collected.push(item)
    if (clock.now() < end) continue
    await new Promise<void>((resolve) => scheduler.defer(resolve))
    end = clock.now() + TURN_MS
  }
  return collected
}
