/** The conformance suites of the first driver contract: one for each group of facets, which a driver has as a whole. */

import type { Millis } from '../../base/time.ts'
import type { Driver } from '../../contract/contract.ts'
import { facetDriver } from '../../contract/first-contract.ts'
import { completeDriver } from '../../contract/middleware/complete.ts'
import { type Case, caseContext } from './case.ts'
import type { Lack } from './lack.ts'
import { LOCK_CASES } from './lease-case.ts'
import { MAP_CASES, QUEUE_CASES } from './suite.ts'
import { TOPIC_CASES } from './topic-case.ts'

/** The arguments of each case of `keyValueConformance`. */
export interface ConformanceContext {
  /** The driver under test. All cases share it, and none closes it. */
  readonly driver: Driver
  /** A map that no other case uses. */
  readonly map: string
  /** Opens another connection, which the case may close. */
  readonly connect: () => Promise<Driver>
  /**
   * Is called when the case did not run, because the driver lacks an optional method or a feature. The case then
   * resolves, so give it the `skip` of your test runner.
   */
  readonly skip?: ((lack: Lack) => void) | undefined
}

/**
 * A conformance case of maps: one promise of the driver contract, as a sentence. `run` rejects when the driver breaks
 * it.
 */
export interface ConformanceCase {
  readonly name: string
  readonly run: (context: ConformanceContext) => Promise<void>
}

/** The arguments of each conformance case that needs time to pass. */
export interface TimedConformanceContext {
  /** The driver that is tested. */
  readonly driver: Driver
  /** A name that no other case uses, for queues, topics, groups and locks. */
  readonly name: string
  /**
   * Opens another connection, which the case may close: to the same engine, or a new store if the driver has no engine.
   */
  readonly connect: () => Promise<Driver>
  /** Waits for `duration` milliseconds of the driver's clock, which may be virtual. */
  readonly sleep: (duration: Millis) => Promise<void>
  /** See {@link ConformanceContext.skip}. */
  readonly skip?: ConformanceContext['skip']
}

/**
 * A conformance case that needs time to pass: one promise of the driver contract. `run` rejects when the driver breaks
 * it.
 */
export interface TimedConformanceCase {
  readonly name: string
  readonly run: (context: TimedConformanceContext) => Promise<void>
}

/**
 * Cases for every promise of `KeyValueFacet`. The driver under test must be connected to at least one node.
 *
 * @example
 * for (const { name, run } of keyValueConformance) {
 *   test(name, () => run({ driver, map: `conformance-${name.length}-${next++}`, connect: () => openMyDriver() }))
 * }
 */
export const keyValueConformance: readonly ConformanceCase[] = MAP_CASES.map(({ name, run }) => ({
  name,
  run: ({ map, ...context }) => runOrSkip(run, { ...context, name: map, sleep: () => Promise.resolve() }),
}))

/** Cases for every promise of `QueueFacet`. On the real clock each takes some seconds. */
export const queueConformance: readonly TimedConformanceCase[] = QUEUE_CASES.map(timed)

/** Cases for every promise of `TopicFacet`. On the real clock each takes some seconds. */
export const topicConformance: readonly TimedConformanceCase[] = TOPIC_CASES.map(timed)

/** Cases for every promise of `LeaseFacet`. On the real clock each takes some seconds. */
export const leaseConformance: readonly TimedConformanceCase[] = LOCK_CASES.map(timed)

function timed({ name, run }: Case): TimedConformanceCase {
  return { name, run: (context) => runOrSkip(run, context) }
}

async function runOrSkip(run: Case['run'], { driver, connect, skip, ...rest }: TimedConformanceContext): Promise<void> {
  let missing: Lack | undefined
  const given = {
    ...rest,
    driver: completeDriver(facetDriver(driver)),
    connect: async () => completeDriver(facetDriver(await connect())),
  }
  try {
    await run(caseContext(given, (lack) => (missing ??= lack)))
  } catch (error) {
    if (missing === undefined) throw error
  }
  if (missing !== undefined) skip?.(missing)
}
