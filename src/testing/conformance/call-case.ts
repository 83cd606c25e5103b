/** Conformance cases of calls: signals, timeouts, read levels, outcomes and closing. */

import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import type { Case } from './case.ts'
import { bytes, ConformanceError, casesOf, check, checkEqual, checkRejects, FORWARD, rejection, WHOLE } from './case.ts'

export const CALL_CASES: readonly Case[] = casesOf({
  async 'a call whose signal has already aborted rejects with the reason and does nothing'({ driver, name: map }) {
    const reason = new Error('too late')
    const signal = AbortSignal.abort(reason)
    const rejections = await Promise.all(everyCall(driver, map, { signal }).map(rejection))
    check(
      rejections.every((error) => error === reason),
      'every rejection must be the reason of the signal',
    )
    checkEqual((await driver.maps.get(map, 'a', {})).value, undefined, 'value')
  },
  async 'a write whose signal aborts under way says truthfully whether it happened, or rejects with OUTCOME_UNKNOWN'({
    driver,
    name: map,
  }) {
    const controller = new AbortController()
    const reason = new Error('changed my mind')
    const call = driver.maps.set(map, 'a', bytes('1'), { signal: controller.signal })
    controller.abort(reason)
    const happened = await settle(driver, call, reason)
    for (let round = 0; round < 3; round++) {
      const found = await driver.maps.get(map, 'a', {})
      if (happened !== undefined) checkEqual(found.value !== undefined, happened, 'the write is there')
    }
  },
  async 'a read whose signal aborts under way returns its value or rejects with the reason'({ driver, name: map }) {
    const controller = new AbortController()
    const reason = new Error('changed my mind')
    const call = driver.maps.get(map, 'a', { signal: controller.signal })
    controller.abort(reason)
    const error: unknown = await call.then(
      () => reason,
      (rejected: unknown) => rejected,
    )
    check(error === reason, 'a read under way must end with a value or with the reason of its signal')
  },
  async 'a write with a timeout of 1 ms says truthfully whether it happened, or rejects with OUTCOME_UNKNOWN'({
    driver,
    name: map,
  }) {
    const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`)
    const ends = await Promise.all(
      keys.map((key) => settle(driver, driver.maps.set(map, key, bytes('1'), { timeout: 1 }))),
    )
    for (const [at, key] of keys.entries()) {
      const found = await driver.maps.get(map, key, {})
      const end = ends[at]
      if (end !== undefined) checkEqual(found.value !== undefined, end, `${key} is there`)
    }
  },
  async 'a local read reports its guarantee and its age, and a bounded read is no older than its bound'({
    driver,
    name: map,
  }) {
    await driver.maps.set(map, 'a', bytes('1'), {})
    const { receipt } = await driver.maps.get(map, 'a', { read: 'local' })
    checkEqual(receipt.guarantee, 'local', 'guarantee')
    check(receipt.ageMs >= 0, 'an age must not be negative')
    const bounded = await driver.maps.get(map, 'a', { read: { maxStalenessMs: 60_000 } })
    check(bounded.receipt.ageMs <= 60_000, 'a bounded read must not be older than its bound')
  },
  async 'a linearizable read reports an age of 0'({ driver, name: map }) {
    const { receipt } = await driver.maps.get(map, 'a', { read: 'linearizable' })
    checkEqual([receipt.guarantee, receipt.ageMs], ['linearizable', 0], 'receipt')
  },
  async '`outcome` of an operation that never existed is `unknown`, or rejects with INVALID_ARGUMENT'({ driver }) {
    const asked = driver.outcome('no such operation', {}).catch(async (error: unknown) => {
      await checkRejects(Promise.reject(error), 'INVALID_ARGUMENT')
      return 'unknown'
    })
    checkEqual(await asked, 'unknown', 'outcome')
  },
  async '`status` names the cluster and lists its members and groups'({ driver }) {
    const status = await driver.status({})
    check(typeof status.cluster === 'string' && status.cluster !== '', 'the cluster must have a name')
    check(Array.isArray(status.members) && Array.isArray(status.groups), 'members and groups must be lists')
  },
  async 'a closed driver refuses every call with CLOSED, and can be closed again'({ connect, name: map }) {
    const driver = await connect()
    await driver.close()
    await Promise.all(everyCall(driver, map, {}).map((call) => checkRejects(call, 'CLOSED')))
    await driver.close()
  },
})

function everyCall(
  driver: CompleteDriver,
  map: string,
  options: { readonly signal?: AbortSignal },
): Promise<unknown>[] {
  const scan = driver.maps.scan(map, WHOLE, { ...FORWARD, ...options })[Symbol.asyncIterator]()
  return [
    driver.maps.set(map, 'a', bytes('1'), options),
    driver.maps.get(map, 'a', options),
    driver.maps.delete(map, 'a', options),
    scan.next(),
    driver.outcome('no such operation', options),
    driver.status(options),
  ]
}

/**
 * Finds out whether the write happened; undefined when `outcome` does not know either.
 *
 * @param reason of the call's signal, with which it rejects if the write was not sent
 */
async function settle(driver: CompleteDriver, call: Promise<unknown>, reason?: Error): Promise<boolean | undefined> {
  const error: unknown = await call.then(
    () => undefined,
    (rejected: unknown) => rejected,
  )
  if (error === undefined) return true
  if (error === reason) return false
  const coded = await checkRejects(Promise.reject(error), 'TIMEOUT', 'OUTCOME_UNKNOWN')
  if (coded.code === 'TIMEOUT') return false
  const { operationId } = coded.details
  if (typeof operationId !== 'string') throw new ConformanceError('OUTCOME_UNKNOWN must carry details.operationId')
  const outcome = await driver.outcome(operationId, {})
  return outcome === 'unknown' ? undefined : outcome === 'committed'
}
