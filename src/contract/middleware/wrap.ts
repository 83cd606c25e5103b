/** Replaces the methods of a driver's operations. All wrappers of drivers build on this. */

import { required } from '../../base/assert.ts'
import { lazy } from '../../base/lazy.ts'
import { mapStream } from '../../call/map-stream.ts'
import { lockTitle } from '../../telemetry/log/redact.ts'
import type { Measured } from '../../telemetry/metric/call-meters.ts'
import type { Delivery, Effect } from '../contract.ts'
import { type Arguments, FACET_NAMES, type Label, type Operation, operationsOf } from '../operations.ts'
import type { CompleteDriver } from './complete.ts'

/** A method of any facet. Its row in the table of operations tells the types. */
export type Method = (...args: unknown[]) => unknown
export type Facet = Readonly<Record<string, Method | undefined>>

/**
 * Wraps a driver. All other members stay as they are, and a method that the driver lacks stays missing. A facet is read
 * when it is first used, because reading a missing one throws.
 *
 * @param selects says which operations get a new method
 * @param replace returns the new method, which can call the original facet
 */
export function wrapDriver(
  driver: CompleteDriver,
  selects: (operation: Operation) => boolean,
  replace: (operation: Operation, facet: Facet) => Method,
): CompleteDriver {
  const wrapped: CompleteDriver = Object.create(driver)
  for (const name of FACET_NAMES) {
    const operations = operationsOf(name)
    if (!operations.some(selects)) continue
    const wrap = (facet: Facet): Facet => {
      const present = operations.filter(({ method }) => typeof facet[method] === 'function')
      return Object.fromEntries(present.map((each) => [each.method, (selects(each) ? replace : methodOf)(each, facet)]))
    }
    Object.defineProperty(wrapped, name, { get: lazy(() => wrap(driver[name] as object as Facet)) })
  }
  return wrapped
}

/**
 * Returns a function that calls the facet's method. Counted operations are frequent, so their methods are bound once.
 * Below the other wrappers, `measuredDriver` calls them by name.
 */
export function methodOf(operation: Operation, facet: Facet): Method {
  if (!isCounted(operation)) return (...args) => invoke(operation, facet, args)
  return required(facet[operation.method], 'the method of an operation').bind(facet)
}

export function isCounted({ label, isUncounted }: Operation): boolean {
  return label !== undefined && !isUncounted
}

/** Calls a method by its name, so that a test can replace the methods of a driver that is in use. */
export function invoke({ method }: Operation, facet: Facet, args: readonly unknown[]): unknown {
  return facet[method]?.(...args)
}

/** Reports an error as the operation itself would: it throws, or returns a rejected promise. */
export function failWith({ isSync }: Operation, error: unknown): Promise<never> {
  if (isSync) throw error
  return Promise.reject(error)
}

/** Returns the label of a call to an operation that has one. */
export function labelOf({ label }: Operation, args: readonly unknown[]): Label {
  return typeof label === 'function' ? label(...args) : required(label, 'the label of an operation')
}

export function splitLabel(label: Label): Measured {
  const [kind, operation] = label.split('.') as [Measured['kind'], string]
  return { kind, operation }
}

/** Returns the name of the map, queue, topic or lock that a labelled call concerns. */
export function subjectOf(args: readonly unknown[]): string {
  const first = args[0] as Arguments['name' | 'queue' | 'topic' | 'place' | 'flow']
  if (typeof first === 'string') return first
  return 'map' in first ? first.map : 'queue' in first ? first.queue.name : first.name
}

/** Lets `observe` make a call, and applies an argument `convert` only afterwards. Its errors are not the driver's. */
export function observed(
  operation: Operation,
  args: unknown[],
  observe: (args: unknown[]) => Promise<unknown>,
): Promise<unknown> {
  if (operation.args.at(-1) !== 'convert') return observe(args)
  const convert = args.at(-1) as Method
  const result = observe(args.with(-1, (found: unknown) => found))
  if (operation.method !== 'getAllAs') return result.then(convert)
  const keys = args[1] as readonly string[]
  return result.then((all) => (all as readonly unknown[]).map((found, at) => convert(found, keys[at])))
}

/**
 * Passes the effects that each delivery commits through `change`. Replaces the method of the delivery itself, because a
 * copy would lose the private fields of its class.
 */
export function withEffects(
  deliveries: AsyncIterable<Delivery>,
  change: (effects: readonly Effect[]) => readonly Effect[],
): AsyncIterable<Delivery> {
  const changing = (delivery: Delivery): Delivery => {
    const original = delivery.commit?.bind(delivery)
    if (original === undefined) return delivery
    const commit: Delivery['commit'] = async (effects, options) => original(change(effects), options)
    try {
      return Object.assign(delivery, { commit })
    } catch {
      // A getter can only be replaced by a definition, which takes five times as long.
      return Object.defineProperty(delivery, 'commit', { value: commit, writable: true })
    }
  }
  return mapStream(() => deliveries, changing)
}

/** Returns the subject of a call as metrics and spans show it. */
export function titleOf({ facet }: Operation, args: readonly unknown[]): string {
  return facet === 'locks' ? lockTitle(subjectOf(args)) : subjectOf(args)
}
