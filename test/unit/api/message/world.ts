/** A Troupe on the memory driver, in virtual time that a test advances. */

import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { LogEvent } from '../../../../src/telemetry/log/event.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { type MemoryDriver, memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'

export interface World {
  readonly troupe: Troupe
  readonly driver: MemoryDriver
  readonly time: EventQueue
  /** The warnings so far. */
  readonly warnings: readonly string[]
  /** Lets this many milliseconds pass. */
  readonly pass: (duration: number) => Promise<void>
}

/** A stand-in for cron expressions: every one fires each full minute, except 'never'. */
export function planCron(spec: string, _timeZone: string, after: number, count: number): number[] {
  const minute = 60_000_000
  const first = (Math.floor(after / minute) + 1) * minute
  return spec === 'never' ? [] : Array.from({ length: count }, (_, at) => first + at * minute)
}

export function openWorld(): World {
  const time = new EventQueue()
  const driver = memoryDriver({}, { clock: time, scheduler: time, planCron })
  const warnings: string[] = []
  const log = new Log({ wallTime: () => time.wallTime() }, ({ message }) => warnings.push(message))
  const troupe = createTroupe({ driver, clock: time, scheduler: time, random: new SeededRandom(7), log })
  return { troupe, driver, time, warnings, pass: (duration) => pass(time, duration) }
}

/** A Troupe on the world's driver, with some calls of its queues replaced. */
export function openWithQueues(
  { driver, time }: World,
  replace: (queues: MemoryDriver['queues']) => Partial<MemoryDriver['queues']>,
  show?: (event: LogEvent) => void,
): Troupe {
  const { queues } = driver
  const replaced = replace(queues)
  const facet = new Proxy(queues, {
    get: (target, name) => Reflect.get(replaced, name) ?? Reflect.get(target, name, target).bind(target),
  })
  const ports = { clock: time, scheduler: time, random: new SeededRandom(7) }
  return createTroupe({
    driver: { ...driver, queues: facet, queueAdmin: facet, messages: facet, flows: facet, schedules: facet },
    ...ports,
    log: new Log({ wallTime: () => time.wallTime() }, show),
  })
}

export async function pass(time: EventQueue, duration: number): Promise<void> {
  const end = time.now() + duration
  do await settle()
  while (time.step(end))
  await settle()
}

/** Waits for promises that do not depend on the clock. */
export async function settle(): Promise<void> {
  await Promise.resolve()
  // From within a promise's reaction, the next tick comes after all reactions that follow.
  await new Promise((resolve) => process.nextTick(resolve))
}
