/** Replaces methods of a driver, for traces and metrics. */

import type { FacetName, Facets } from '../facet/driver.ts'
import { type CompleteDriver, methodsOf } from './complete.ts'

/**
 * A function that returns the new methods of each facet. They can call the methods of the original facet, which is the
 * argument.
 */
export type Replacements = { readonly [Name in FacetName]?: (facet: Facets[Name]) => Partial<Facets[Name]> }

/**
 * Wraps a driver. All other members stay as they are, and a method that the driver lacks stays missing. A facet is read
 * when it is first used, because reading a missing one throws.
 */
export function wrapDriver(driver: CompleteDriver, replacements: Replacements): CompleteDriver {
  const names = Object.keys(replacements) as readonly FacetName[]
  const properties = names.map((name) => [name, { get: once(() => wrapFacet(driver, name, replacements)) }])
  return Object.create(driver, Object.fromEntries(properties))
}

function wrapFacet<Name extends FacetName>(driver: CompleteDriver, name: Name, replacements: Replacements): object {
  const facet = driver[name]
  const replaced = replacements[name]?.(facet)
  const methods = methodsOf(name).flatMap((method) => {
    const found: unknown = facet[method]
    return typeof found === 'function' ? [[method, replaced?.[method] ?? found.bind(facet)]] : []
  })
  return Object.fromEntries(methods)
}

function once<Value extends object>(make: () => Value): () => Value {
  let made: Value | undefined
  return () => {
    made ??= make()
    return made
  }
}
