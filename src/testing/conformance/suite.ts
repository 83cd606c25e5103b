/** The conformance suite for drivers with any facets, for any test runner. */

import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { FacetDriver, Feature } from '../../contract/contract.ts'
import { type CompleteDriver, completeDriver } from '../../contract/middleware/complete.ts'
import { lackingDriver } from '../../contract/middleware/lacking.ts'
import { CACHE_CASES } from './cache-case.ts'
import { type Case, ConformanceError, caseContext } from './case.ts'
import { MAP_DELETES, QUEUE_DELETES } from './delete-case.ts'
import { EVENTUAL_CASES } from './eventual-case.ts'
import { ATOMIC_CASES, EXPIRY_CASES } from './expiry-case.ts'
import { FEED_CASES } from './feed-case.ts'
import type { Lack } from './lack.ts'
import { LOCK_CASES } from './lease-case.ts'
import { CALL_CASES, CONDITION_CASES, RECORD_CASES, REGISTER_CASES, SCAN_CASES } from './map-case.ts'
import { NAMESPACE_CASES } from './namespace-case.ts'
import { type Interrupt, OUTAGE_CASES } from './outage-case.ts'
import { NODE_CASES, PEER_CASES } from './peer-case.ts'
import { DEDUPLICATION_CASES, DELIVERY_CASES, LARGE_CASES, LEASE_CASES, ORDER_CASES } from './queue-case.ts'
import { FLOW_CASES, RESULT_CASES } from './queue-flow-case.ts'
import { KEY_CASES } from './queue-key-case.ts'
import { DEAD_LETTER_CASES, EFFECT_CASES, LIMIT_CASES, OPERATOR_CASES } from './queue-limit-case.ts'
import { OVERLAP_CASES, SCHEDULE_CASES } from './queue-schedule-case.ts'
import { TIMING_CASES } from './queue-timing-case.ts'
import { runWithSlack } from './slack.ts'
import { TOPIC_CASES } from './topic-case.ts'
import { TRANSACTION_CASES } from './transaction-case.ts'
import { WATCH_CASES } from './watch-case.ts'

/** The arguments of each case of `conformance`. */
export interface FacetContext {
  /** The driver under test. All cases share it, and none closes it. */
  readonly driver: FacetDriver
  /** A name that no other case uses, for maps, queues, topics, groups and locks. */
  readonly name: string
  /**
   * Opens another connection, which the case may close: to the same engine, or a new store if the driver has no engine.
   */
  readonly connect: () => Promise<FacetDriver>
  /** Waits for `duration` milliseconds of the driver's clock, which may be virtual. */
  readonly sleep: (duration: Millis) => Promise<void>
  /**
   * For how many milliseconds the machine or the engine may stall. Cases lengthen their leases, delays, waits and
   * timeouts by it. Set it to a few seconds on the real clock. Default: 0.
   */
  readonly slack?: Millis | undefined
}

/** The arguments of each case of `outageConformance`. */
export interface OutageContext extends FacetContext {
  /** Begins a fault between `driver` and its engine, and resolves with the function that ends the fault. */
  readonly interrupt: Interrupt
}

/** A conformance case: one promise of the driver contract, as a sentence. */
export interface FacetCase<Context extends FacetContext = FacetContext> {
  /** The guarantee that the case checks, as a sentence. */
  readonly name: string
  /**
   * Checks the promise. Rejects when the driver breaks it. Resolves with undefined when it keeps the promise, and with
   * the name of a facet, a feature or an optional method if the case did not run, because the driver lacks it.
   */
  readonly run: (context: Context) => Promise<Lack | undefined>
}

export const MAP_CASES: readonly Case[] = [
  ...RECORD_CASES,
  ...CONDITION_CASES,
  ...SCAN_CASES,
  ...WATCH_CASES,
  ...MAP_DELETES,
  ...CACHE_CASES,
  ...CALL_CASES,
]

export const QUEUE_CASES: readonly Case[] = [
  ...DELIVERY_CASES,
  ...ORDER_CASES,
  ...LEASE_CASES,
  ...LIMIT_CASES,
  ...DEDUPLICATION_CASES,
  ...OPERATOR_CASES,
  ...EFFECT_CASES,
  ...FLOW_CASES,
  ...RESULT_CASES,
  ...SCHEDULE_CASES,
  ...OVERLAP_CASES,
  ...LARGE_CASES,
  ...DEAD_LETTER_CASES,
  ...QUEUE_DELETES,
  ...TIMING_CASES,
  ...KEY_CASES,
]

/**
 * Cases for every promise of the contract. Those of queues, topics and locks take some seconds each on the real clock.
 *
 * @example
 * for (const [at, { name, run }] of conformance.entries()) {
 *   const missing = await run({ driver, name: `case-${at}`, connect: openMyDriver, sleep })
 *   console.log(missing === undefined ? 'kept' : `needs ${missing}`, name)
 * }
 */
export const conformance: readonly FacetCase[] = [
  ...MAP_CASES,
  ...EXPIRY_CASES,
  ...ATOMIC_CASES,
  ...REGISTER_CASES,
  ...EVENTUAL_CASES,
  ...QUEUE_CASES,
  ...TOPIC_CASES,
  ...LOCK_CASES,
  ...PEER_CASES,
  ...TRANSACTION_CASES,
  ...FEED_CASES,
  ...NODE_CASES,
  ...NAMESPACE_CASES,
].map(({ name, run }) => ({ name, run: (context) => runWithFacets(run, context) }))

/**
 * Cases for the promise that a call whose error has `outcome: 'failed'` never takes effect. They interrupt the driver's
 * connections, so run them one at a time.
 */
export const outageConformance: readonly FacetCase<OutageContext>[] = OUTAGE_CASES.map(({ name, run }) => ({
  name,
  run: ({ interrupt, ...context }) => runWithFacets((given) => run(given, interrupt), context),
}))

async function runWithFacets(run: Case['run'], { driver, connect, ...rest }: FacetContext): Promise<Lack | undefined> {
  let missing: Lack | undefined
  const refuse = (needed: Lack): never => {
    missing ??= needed
    throw new ConformanceError(`the driver lacks \`${needed}\``)
  }
  const checked = (given: FacetDriver): CompleteDriver =>
    lackingDriver(
      completeDriver(given, (_, facet) => refuse(facet)),
      given.lacks ?? [],
      refuse,
    )
  try {
    const given = { ...rest, driver: checked(driver), connect: async () => checked(await connect()) }
    await runWithSlack(run, caseContext(given, refuse))
  } catch (error) {
    missing ??= refusedFeature(error)
    if (missing === undefined) throw error
  }
  return missing
}

/** If the driver has refused a call because only some of its queues or topics have a feature, returns that feature. */
function refusedFeature(error: unknown): Feature | undefined {
  return isTroupeError(error, 'UNSUPPORTED') ? (error.details.feature as Feature | undefined) : undefined
}
