/** Refuses each call in a transaction of the application that would take effect outside of it. */

import { detached, type Scheduler } from '../../base/time.ts'
import { mapStream } from '../../call/map-stream.ts'
import { outsideOnly } from '../errors.ts'
import type { Operation, Results } from '../operations.ts'
import type { Combination } from './combined.ts'
import type { CompleteDriver } from './complete.ts'
import { type Facet, failWith, type Method, methodOf, subjectOf, wrapDriver } from './wrap.ts'

/** The methods of results that change something. */
const CHANGES: { readonly [Kind in keyof Results]?: readonly string[] } = {
  hold: ['release'],
  lease: ['set', 'end'],
  batches: ['commit', 'commitBefore'],
  deliveries: ['acknowledge', 'commit', 'retry', 'reject', 'release', 'postpone', 'hold', 'extend', 'progress'],
}

interface Ports {
  readonly driver: { readonly isWithin?: (() => boolean) | undefined }
  readonly scheduler: Scheduler
}

/** Begins or ends work that outlives the present call, and so belongs to no transaction. */
export function outside<Result>({ driver, scheduler }: Ports, task: () => Result): Result {
  return driver.isWithin?.() === true ? detached(scheduler, task) : task()
}

/** Guards a call that the table of operations does not describe. */
export function refuseWithin(driver: Ports['driver'], what: string): void {
  if (driver.isWithin?.() === true) throw outsideOnly(what)
}

/**
 * Applies the column `within` of the table of operations.
 *
 * @param joins undefined if one engine has all data
 */
export function withinDriver(
  driver: CompleteDriver,
  scheduler: Scheduler,
  joins: Combination['joins'],
): CompleteDriver {
  const { isWithin } = driver
  if (isWithin === undefined) return driver
  const ports = { driver, scheduler }
  const isForeign = (operation: Operation, args: readonly unknown[]): boolean =>
    isWithin() && joins?.(operation, subjectOf(args)) === false
  const replace = (operation: Operation, facet: Facet): Method => {
    const { within, result, label } = operation
    const method = methodOf(operation, facet)
    if (within === 'reads')
      return (...args) => {
        const source = outside(ports, () => method(...args)) as AsyncIterable<object>
        if (!(Symbol.asyncIterator in source)) return source
        const items = startedOutside(ports, source)
        // The engine of the transaction guards its own deliveries.
        if (result !== 'batches' && (result !== 'deliveries' || joins === undefined)) return items
        const isRefused = result === 'batches' ? isWithin : () => isForeign(operation, args)
        return mapStream(
          () => items,
          (item) => guarded(item, result, isRefused),
        )
      }
    const name = `\`${typeof label === 'string' ? label : `${operation.facet}.${operation.method}`}\``
    if (within === 'joins')
      return (...args) =>
        isForeign(operation, args) ? failWith(operation, outsideOnly(`${name} in another engine`)) : method(...args)
    return (...args) => {
      if (isWithin()) return failWith(operation, outsideOnly(name))
      const answer = method(...args) as Promise<object>
      return result === undefined ? answer : answer.then((held) => guarded(held, result, isWithin))
    }
  }
  const needsGuard = ({ within, isSync }: Operation): boolean =>
    within === undefined || (within === 'reads' ? isSync === true : joins !== undefined)
  return wrapDriver(driver, needsGuard, replace)
}

/** A stream has loops in the driver, which must not inherit the transaction of their first reader. */
function startedOutside<Item>(ports: Ports, source: AsyncIterable<Item>): AsyncIterable<Item> {
  const start = (): AsyncIterator<Item> => {
    if (ports.driver.isWithin?.() !== true) return source[Symbol.asyncIterator]()
    const iterator = outside(ports, () => source[Symbol.asyncIterator]())
    return {
      next: () => outside(ports, () => iterator.next()),
      return: async () => outside(ports, () => iterator.return?.()) ?? { done: true, value: undefined },
    }
  }
  return { [Symbol.asyncIterator]: start }
}

/** Replaces the methods of the object itself, because a copy would lose the private fields of its class. */
function guarded(held: object, kind: keyof Results, isRefused: () => boolean): object {
  for (const name of CHANGES[kind] ?? []) {
    const method = (held as Facet)[name]
    if (method === undefined) continue
    const value: Method = (...args) =>
      isRefused() ? Promise.reject(outsideOnly(`this \`${name}\``)) : method.apply(held, args)
    if (!Reflect.set(held, name, value)) Object.defineProperty(held, name, { value, writable: true })
  }
  return held
}
