/**
 * Ends a conformance case that needs what the driver lacks. A case that does not run cannot pass, so a case never
 * decides this itself: its driver seems to have every method, and a call of a missing one ends the case.
 */

import { lazy } from '../../base/lazy.ts'
import type { FacetName, Facets, Feature } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { isFeature } from '../../contract/middleware/lacking.ts'
import { type Facet, methodOf } from '../../contract/middleware/wrap.ts'
import { FACET_NAMES, operationsOf } from '../../contract/operations.ts'

/** A method that a driver may omit, such as `maps.clear`. */
export type OptionalMethod = {
  [Name in FacetName]: `${Name}.${{
    [Method in keyof Facets[Name]]-?: undefined extends Facets[Name][Method] ? Method : never
  }[keyof Facets[Name]] &
    string}`
}[FacetName]

/**
 * The part of the contract without which a conformance case could not run: a facet, a feature, an optional method such
 * as `maps.clear`, the method `begin` of deliveries, or `connections` if the driver has no engine that they could share.
 */
export type Lack = FacetName | Feature | OptionalMethod | 'delivery.begin' | 'connections'

/** A driver whose facets have all their optional methods. It does not tell which features it lacks. */
export type WholeDriver = { readonly [Name in FacetName]: Required<Facets[Name]> } & Omit<
  CompleteDriver,
  FacetName | 'lacks'
>

/** Gives a driver each optional method that it lacks. Such a method calls `refuse`. */
export function wholeDriver(driver: CompleteDriver, refuse: (lack: Lack) => never): WholeDriver {
  const whole: WholeDriver = Object.create(driver)
  for (const name of FACET_NAMES) {
    const fill = (facet: Facet): Facet =>
      Object.fromEntries(
        operationsOf(name).map((operation) => {
          const { method } = operation
          const missing = (): never => refuse(`${name}.${method}` as OptionalMethod)
          const isMissing = operation.isOptional === true && facet[method] === undefined
          return [method, isMissing ? missing : facet[method] && methodOf(operation, facet)]
        }),
      )
    Object.defineProperty(whole, name, { get: lazy(() => fill(driver[name] as object as Facet)) })
  }
  return whole
}

/** Whether a driver has a facet, a feature or an optional method. Reading a missing facet throws. */
export function has(driver: CompleteDriver, needed: Lack): boolean {
  if (isFeature(needed)) return driver.lacks?.includes(needed) !== true
  const [name, method] = needed.split('.') as [FacetName, string?]
  const facet = driver[name] as object as Facet
  return method === undefined || facet[method] !== undefined
}
