/** Completes a driver, so that its callers find all facets in one place. The missing ones refuse to be used. */

import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { isLazy, lazy } from '../../base/lazy.ts'
import type { CallOptions } from '../facet/call.ts'
import type { Connection, FacetDriver, FacetName, Facets } from '../facet/driver.ts'
import { FACET_NAMES, FACETS, operationsOf } from '../operations.ts'

/** A driver with all facets. Reading a facet that the engine lacks throws `UNSUPPORTED`. */
export interface CompleteDriver extends Facets, CompleteConnection {}

/** The members of `Connection` that stay optional, because nothing could stand in for them. */
type Optional = 'lacks' | 'borrowsValues' | 'spans' | 'migration' | 'measures' | 'ping' | 'isWithin' | 'catchUp'

/** All members of `Connection`, also most of those that a driver may omit. */
type CompleteConnection = Required<
  Omit<Connection, 'connect' | 'emulates' | 'queueLengths' | 'checkOutgoing' | 'getsRelayed' | Optional>
> &
  Pick<Connection, Optional>

/**
 * Checks a driver that a user has given.
 *
 * @param expected what the error says that the option must be
 * @throws TroupeError `INVALID_ARGUMENT` unless the driver has at least one facet, and each facet has all its methods
 */
export function acceptDriver(name: string, raw: unknown, expected = 'a driver'): FacetDriver {
  if (typeof raw !== 'object' || raw === null || !('name' in raw && 'close' in raw))
    throw badArgument(name, expected, raw)
  const driver = raw as FacetDriver
  if (Object.keys(facetsOf(driver)).length === 0)
    throw badArgument(name, 'a driver with at least one facet, such as `maps`', raw)
  for (const facet of FACET_NAMES) {
    const given: object | undefined = driver[facet]
    const missing = given && operationsOf(facet).find(({ method, isOptional }) => !isOptional && !(method in given))
    if (missing === undefined) continue
    const remedy = `add it, or leave \`${facet}\` out`
    throw badArgument(`${name}.${facet}.${missing.method}`, 'a function', undefined, { remedy })
  }
  return driver
}

/** Returns the facets of a driver without its other members. */
export function facetsOf(driver: Partial<Facets>): Partial<Facets> {
  return Object.fromEntries(FACET_NAMES.flatMap((name) => (driver[name] === undefined ? [] : [[name, driver[name]]])))
}

/**
 * Gives a driver all facets. Callers use the driver's own facets directly: nothing lies between them and the engine.
 *
 * @param refuse throws when a facet is read that the driver lacks
 */
export function completeDriver(
  driver: FacetDriver,
  refuse: (driver: FacetDriver, facet: FacetName) => never = unsupported,
): CompleteDriver {
  const { name } = driver
  let isClosed = false
  const check = ({ signal }: CallOptions): void => {
    signal?.throwIfAborted()
    if (isClosed) throw new TroupeError('CLOSED', `the driver '${name}' is closed: open another one`)
  }
  const connection: CompleteConnection = {
    name,
    ...(driver.lacks && { lacks: driver.lacks }),
    ...(driver.ping && { ping: driver.ping.bind(driver) }),
    ...(driver.catchUp && { catchUp: driver.catchUp.bind(driver) }),
    ...(driver.isWithin && { isWithin: driver.isWithin.bind(driver) }),
    ...(driver.spans === undefined ? {} : { spans: driver.spans }),
    ...(driver.migration && { migration: driver.migration }),
    outcome: async (operationId, options) => {
      if (driver.outcome !== undefined) return driver.outcome(operationId, options)
      check(options)
      return 'unknown'
    },
    status: async (options) => {
      if (driver.status !== undefined) return driver.status(options)
      check(options)
      return { cluster: name, answeredBy: undefined, level: undefined, mendedPieces: 0, members: [], groups: [] }
    },
    settled: async () => driver.settled?.(),
    close: () => {
      isClosed = true
      return driver.close()
    },
  }
  const measures = driver.measures?.bind(driver)
  const complete = { ...connection, ...(measures && { measures }) }
  for (const facet of FACET_NAMES) {
    const enumerable = isLazy(driver, facet) || driver[facet] !== undefined
    Object.defineProperty(complete, facet, { enumerable, get: lazy(() => driver[facet] ?? refuse(driver, facet)) })
  }
  return complete as CompleteDriver
}

/** Throws `UNSUPPORTED` if a complete driver lacks the facet. */
export function requireFacet<Name extends FacetName>(driver: Pick<Facets, Name>, facet: Name): void {
  Reflect.get(driver, facet)
}

function unsupported(driver: FacetDriver, facet: FacetName): never {
  const { use } = FACETS[facet]
  throw new TroupeError(
    'UNSUPPORTED',
    `the driver '${driver.name}' does not support ${use}: name a driver that has \`${facet}\`, or use Troupe's own engine`,
    { details: { driver: driver.name, facet } },
  )
}
