/** Conformance cases of watches: they show each change once and in order, and end when asked. */

import { standing } from '../../call/standing.ts'
import type { Change, KeyRange, WatchOptions } from '../../contract/contract.ts'
import {
  bytes,
  type Case,
  type CaseContext,
  casesOf,
  check,
  checkEqual,
  checkRejects,
  rejection,
  take,
  WHOLE,
} from './case.ts'

export const WATCH_CASES: readonly Case[] = casesOf({
  async 'a watch without a start shows the changes made after the first call of `next`'(context) {
    const { driver, name: map } = context
    await driver.maps.set(map, 'a', bytes('before'), {})
    const watch = watchOf(context, {})
    const first = watch.next()
    const { revision } = await driver.maps.set(map, 'a', bytes('after'), {})
    const { value } = await first
    checkEqual(factsOf(value), { type: 'set', key: 'a', value: bytes('after'), revision }, 'change')
    await watch.return?.()
  },
  async 'a watch calls `onStanding` once, and shows every change made after that'(context) {
    const { driver, name: map } = context
    let stands = 0
    const { changes, first } = await standing((onStanding) =>
      driver.watches.watch(map, WHOLE, {
        onStanding() {
          stands++
          onStanding()
        },
      }),
    )
    const { revision } = await driver.maps.set(map, 'a', bytes('after'), {})
    const { value } = await first
    checkEqual(factsOf(value), { type: 'set', key: 'a', value: bytes('after'), revision }, 'change')
    await changes.return?.()
    checkEqual(stands, 1, 'calls of `onStanding`')
  },
  async 'a watch from a revision shows every later set and delete of the key, in order'(context) {
    const { driver, name: map } = context
    const start = await driver.maps.set(map, 'a', bytes('0'), {})
    const set = await driver.maps.set(map, 'a', bytes('1'), {})
    const removed = await driver.maps.delete(map, 'a', {})
    const again = await driver.maps.set(map, 'a', bytes('2'), {})
    const watch = watchOf(context, { from: start.revision })
    const changes = (await take(watch, 3)).map(factsOf)
    await watch.return?.()
    const wanted = [
      { type: 'set', key: 'a', value: bytes('1'), revision: set.revision },
      { type: 'delete', key: 'a', revision: removed.revision },
      { type: 'set', key: 'a', value: bytes('2'), revision: again.revision },
    ]
    checkEqual(changes, wanted, 'changes')
  },
  async 'a watch does not show refused writes or deletes of absent keys'(context) {
    const { driver, name: map } = context
    const { revision } = await driver.maps.set(map, 'a', bytes('0'), {})
    await checkRejects(driver.maps.set(map, 'a', bytes('1'), { ifRevision: 0n }), 'CONFLICT')
    await driver.maps.delete(map, 'a', {})
    await driver.maps.delete(map, 'a', {})
    await driver.maps.set(map, 'a', bytes('2'), {})
    const watch = watchOf(context, { from: revision })
    const types = (await take(watch, 2)).map(({ type }) => type)
    await watch.return?.()
    checkEqual(types, ['delete', 'set'], 'types')
  },
  async 'a watch shows only changes of its own map and range'(context) {
    const { driver, name: map } = context
    const watch = watchOf(context, {}, { from: 'b', until: 'd' })
    const watched = take(watch, 2)
    for (const key of ['a', 'b', 'c', 'd', 'b']) {
      await driver.maps.set(`${map}-other`, key, bytes(key), {})
      await driver.maps.set(map, key, bytes(key), {})
    }
    const changes = [...(await watched), ...(await take(watch, 1))]
    await watch.return?.()
    checkEqual(changes.map(({ key }) => key).sort(), ['b', 'b', 'c'], 'keys')
  },
  async 'a watch that resumes from a cursor misses no change and repeats none'(context) {
    const { driver, name: map } = context
    const keys = Array.from({ length: 40 }, (_, at) => `key-${at}`)
    const watch = watchOf(context, {})
    const first = take(watch, 1)
    const missing = new Set<string>()
    for (const key of keys) missing.add(nameOf(key, (await driver.maps.set(map, key, bytes('1'), {})).revision))
    let cursor = strike(missing, await first)
    await watch.return?.()
    while (missing.size > 0) {
      const resumed = watchOf(context, { from: cursor })
      cursor = strike(missing, await take(resumed, Math.min(7, missing.size)))
      await resumed.return?.()
    }
    const last = watchOf(context, { from: cursor })
    const next = last.next()
    await driver.maps.set(map, 'one more', bytes('1'), {})
    checkEqual((await next).value?.key, 'one more', 'key of the change after all others')
    await last.return?.()
  },
  async 'a watch beside eight concurrent writers misses no change, and shows those of each key in order'(context) {
    const { driver, name: map } = context
    const writers = Array.from({ length: 8 }, (_, at) => `writer-${at}`)
    const rounds = 25
    const watch = watchOf(context, {})
    const watched = take(watch, writers.length * rounds)
    const written = await Promise.all(
      writers.map(async (key) => {
        const revisions: bigint[] = []
        for (let round = 0; round < rounds; round++) {
          revisions.push((await driver.maps.set(map, key, bytes(`${round}`), {})).revision)
        }
        return revisions
      }),
    )
    const changes = await watched
    await watch.return?.()
    for (const [at, key] of writers.entries()) {
      const shown = changes.filter((change) => change.key === key).map(({ revision }) => revision)
      checkEqual(shown, written[at], `revisions of ${key}`)
    }
  },
  async 'two watches see the same changes, and ending one does not end the other'(context) {
    const { driver, name: map } = context
    const [left, right] = [watchOf(context, {}), watchOf(context, {})]
    const firsts = [left.next(), right.next()]
    await driver.maps.set(map, 'a', bytes('1'), {})
    const [one, other] = await Promise.all(firsts)
    checkEqual(factsOf(one?.value), factsOf(other?.value), 'changes')
    await left.return?.()
    await driver.maps.set(map, 'b', bytes('2'), {})
    checkEqual((await right.next()).value?.key, 'b', 'key of the next change')
    checkEqual((await left.next()).done, true, 'the ended watch is done')
    await right.return?.()
  },
  async 'a watch whose signal aborts while it waits rejects with the reason, and is done'(context) {
    const controller = new AbortController()
    const reason = new Error('enough')
    const watch = watchOf(context, { signal: controller.signal })
    const waiting = rejection(watch.next())
    controller.abort(reason)
    check((await waiting) === reason, 'the rejection must be the reason of the signal')
    checkEqual((await watch.next()).done, true, 'done')
  },
  async 'a watch whose signal has already aborted rejects with the reason'(context) {
    const reason = new Error('too late')
    const watch = watchOf(context, { signal: AbortSignal.abort(reason) })
    check((await rejection(watch.next())) === reason, 'the rejection must be the reason of the signal')
  },
  async 'closing a driver ends its watches with CLOSED'(context) {
    const driver = await context.connect()
    const waiting = checkRejects(watchOf({ ...context, driver }, {}).next(), 'CLOSED')
    await driver.close()
    await waiting
    await checkRejects(watchOf({ ...context, driver }, {}).next(), 'CLOSED')
  },
  async 'calling `return` on a watch that waits ends it at once'(context) {
    const watch = watchOf(context, {})
    const waiting = watch.next()
    await watch.return?.()
    checkEqual((await waiting).done, true, 'done')
  },
  async 'a watch from an invalid cursor is refused with INVALID_ARGUMENT'(context) {
    const attempt = async (): Promise<unknown> => watchOf(context, { from: 'no cursor' }).next()
    await checkRejects(attempt(), 'INVALID_ARGUMENT')
  },
})

function watchOf(
  { driver, name: map }: CaseContext,
  options: WatchOptions,
  range: KeyRange = WHOLE,
): AsyncIterator<Change> {
  return driver.watches.watch(map, range, options)[Symbol.asyncIterator]()
}

function factsOf(change: Change | undefined): object {
  const { cursor: _, ...facts } = change ?? { cursor: '' }
  return facts
}

/** Removes the changes from `missing`, which must contain each of them once. Returns the last cursor. */
function strike(missing: Set<string>, changes: readonly Change[]): string {
  for (const { key, revision } of changes) {
    check(missing.delete(nameOf(key, revision)), `${nameOf(key, revision)} must be a change, and shown once`)
  }
  return changes.at(-1)?.cursor ?? ''
}

function nameOf(key: string, revision: bigint): string {
  return `${key}@${revision}`
}
