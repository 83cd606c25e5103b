/** Programs that share a memory driver, in virtual time that a test advances. */

import type { EntityDefinition } from '../../../../src/api/entity/definition/entity.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../../../src/api/runtime/parts.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import type { WorkflowDefinition } from '../../../../src/api/workflow/definition/workflow.ts'
import { planCron } from '../../../../src/base/calendar/cron.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { TRACE_SCOPES } from '../../../../src/platform/otel/tracing.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { type MemoryDriver, memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'

type Definition = EntityDefinition | WorkflowDefinition

export interface EntityWorld {
  readonly driver: MemoryDriver
  readonly time: EventQueue
  /** Opens one more program that runs these entities and workflows. */
  readonly open: (...definitions: readonly Definition[]) => Troupe
  /** Opens a program with further parts, such as a log or a namespace. */
  readonly openWith: (parts: Partial<TroupeParts>, ...definitions: readonly Definition[]) => Troupe
  /** Opens a program that adds its spans to the list. */
  readonly openTraced: (spans: SpanRecord[], ...definitions: readonly Definition[]) => Troupe
  /** Lets this many milliseconds pass. */
  readonly pass: (duration: number) => Promise<void>
  /** Resolves after this many milliseconds of virtual time. */
  readonly sleep: (duration: number) => Promise<void>
  /** Advances the time until the promise settles. */
  readonly until: <Result>(promise: Promise<Result>) => Promise<Result>
}

/** @param replace methods of the driver that the programs see */
export function openWorld(replace: (driver: MemoryDriver) => Partial<MemoryDriver> = () => ({})): EntityWorld {
  const time = new EventQueue()
  const memory = memoryDriver({}, { clock: time, scheduler: time, planCron })
  const driver = { ...memory, ...replace(memory) }
  let seed = 0
  const pass = async (duration: number): Promise<void> => {
    const end = time.now() + duration
    do await settle()
    while (time.step(end))
    await settle()
  }
  const partsOf = (definitions: readonly Definition[]) => {
    const entities = definitions.filter((each) => each.kind === 'entity')
    const workflows = definitions.filter((each) => each.kind === 'workflow')
    return { clock: time, scheduler: time, random: new SeededRandom(++seed), entities, workflows }
  }
  return {
    driver,
    time,
    open: (...entities) => createTroupe({ driver: connectionTo(driver), ...partsOf(entities) }),
    openWith: (parts, ...entities) => createTroupe({ driver: connectionTo(driver), ...partsOf(entities), ...parts }),
    openTraced: (spans, ...entities) => {
      const report = (ended: readonly SpanRecord[]): number => spans.push(...ended)
      const exchange = { isWanted: true, report, collect: () => () => {} }
      const tracing = { service: 'shop', scopes: TRACE_SCOPES }
      return createTroupe({ driver: { ...connectionTo(driver), spans: exchange }, ...partsOf(entities), tracing })
    },
    pass,
    sleep: (duration) => new Promise((resolve) => void time.at(time.now() + duration, resolve)),
    async until(promise) {
      let isSettled = false
      const end = (): void => {
        isSettled = true
      }
      promise.then(end, end)
      const limit = time.now() + 3_600_000
      do await settle()
      while (!isSettled && time.step(limit))
      if (!isSettled) throw new Error('the promise did not settle within an hour')
      return promise
    },
  }
}

/** The facet with other methods in the place of some of its own. */
export function replacing<Facet extends object>(facet: Facet, methods: Partial<Facet>): Facet {
  return new Proxy(facet, {
    get: (target, name): unknown => {
      const own: unknown = Reflect.get(target, name, target)
      return Reflect.get(methods, name) ?? (typeof own === 'function' ? own.bind(target) : own)
    },
  })
}

/** A connection for one program. Its end releases the locks of this program, and does not affect the others. */
export function connectionTo(driver: MemoryDriver): MemoryDriver {
  const { locks, peers } = driver
  const ends: (() => void)[] = []
  return {
    ...driver,
    locks: replacing(locks, {
      acquire: async (...given: Parameters<typeof locks.acquire>) => {
        const hold = await locks.acquire(...given)
        ends.push(() => void hold.release({}))
        return hold
      },
    }),
    peers: {
      join: (...given) => {
        const membership = peers.join(...given)
        ends.push(() => membership.leave())
        return membership
      },
    },
    close: async () => {
      for (const end of ends.splice(0)) end()
    },
  }
}

/** Waits for promises that do not depend on the clock. */
async function settle(): Promise<void> {
  await Promise.resolve()
  // From within a promise's reaction, the next tick comes after all reactions that follow.
  await new Promise((resolve) => process.nextTick(resolve))
}
