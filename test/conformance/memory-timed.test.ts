import { describe, expect, test } from 'vitest'
import { planCron } from '../../src/base/calendar/cron.ts'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { completeDriver } from '../../src/contract/middleware/complete.ts'
import { namespacedDriver } from '../../src/contract/middleware/namespaced.ts'
import { type Case, caseContext } from '../../src/testing/conformance/case.ts'
import { EVENTUAL_CASES } from '../../src/testing/conformance/eventual-case.ts'
import { ATOMIC_CASES, EXPIRY_CASES } from '../../src/testing/conformance/expiry-case.ts'
import { FEED_CASES } from '../../src/testing/conformance/feed-case.ts'
import { LOCK_CASES } from '../../src/testing/conformance/lease-case.ts'
import { NAMESPACE_CASES } from '../../src/testing/conformance/namespace-case.ts'
import { PEER_CASES } from '../../src/testing/conformance/peer-case.ts'
import { type FacetCase, MAP_CASES, QUEUE_CASES } from '../../src/testing/conformance/suite.ts'
import { TOPIC_CASES } from '../../src/testing/conformance/topic-case.ts'
import { TRANSACTION_CASES } from '../../src/testing/conformance/transaction-case.ts'
import { memoryDriver } from '../../src/testing/memory/memory.ts'
import { EventQueue } from '../../src/testing/simulation/world/event-queue.ts'

/** Runs cases on the whole driver, in a namespace if one is given. */
function whole(cases: readonly Case[], namespace?: string): readonly FacetCase[] {
  const wrap = (driver: FacetDriver) =>
    namespace === undefined ? completeDriver(driver) : namespacedDriver(completeDriver(driver), namespace)
  return cases.map(({ name, run }) => ({
    name,
    run: ({ driver, connect, ...rest }) =>
      run(caseContext({ ...rest, driver: wrap(driver), connect: async () => wrap(await connect()) })).then(
        () => undefined,
      ),
  }))
}

/** Each memory driver is a store of its own, so this case cannot run. All others must. */
const NEEDS_ENGINE = /the connection that sent it has closed/

const suites = {
  'expiry facet': whole(EXPIRY_CASES),
  'atomics facet': whole(ATOMIC_CASES),
  'peers facet': whole(PEER_CASES),
  'transactions facet': whole(TRANSACTION_CASES),
  feeds: whole(FEED_CASES),
  'facet of eventually consistent maps': whole(EVENTUAL_CASES),
  'queue facet': whole(QUEUE_CASES),
  'topic facet': whole(TOPIC_CASES),
  'lease facet': whole(LOCK_CASES),
  namespaces: whole(NAMESPACE_CASES),
  'facets in a namespace': whole(
    [
      ...MAP_CASES,
      ...EXPIRY_CASES,
      ...ATOMIC_CASES,
      ...QUEUE_CASES,
      ...TOPIC_CASES,
      ...LOCK_CASES,
      ...PEER_CASES,
      ...TRANSACTION_CASES,
      ...FEED_CASES,
    ],
    'shop',
  ),
}

for (const [subject, cases] of Object.entries(suites)) {
  describe(`the memory driver's ${subject}`, () => {
    for (const promise of cases.filter(({ name }) => !NEEDS_ENGINE.test(name)))
      test(promise.name, async () => expect(await runInVirtualTime(promise)).toBeUndefined())
  })
}

/** Runs a case, and advances the clock when the case waits for time only. Returns the error, if there is one. */
async function runInVirtualTime(promise: FacetCase): Promise<unknown> {
  const time = new EventQueue()
  const connect = async (): Promise<FacetDriver> => memoryDriver({}, { clock: time, scheduler: time, planCron })
  const sleep = (duration: number): Promise<void> =>
    new Promise((resolve) => void time.at(time.now() + duration, resolve))
  const ended = promise.run({ driver: await connect(), name: 'name', connect, sleep }).then(
    () => ({ error: undefined }),
    (error: unknown) => ({ error }),
  )
  let end: { readonly error: unknown } | undefined
  void ended.then((result) => {
    end = result
  })
  for (let step = 0; end === undefined && step < 10_000; step++) {
    for (let turn = 0; turn < 30; turn++) await Promise.resolve()
    if (end === undefined) time.step(time.now() + 3_600_000)
  }
  expect(end, 'the case ends in time').toBeDefined()
  return end?.error
}
