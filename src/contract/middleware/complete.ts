/** Completes a driver, so that its callers find all facets in one place. The missing ones refuse to be used. */

import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { CallOptions } from '../facet/call.ts'
import type { Connection, FacetDriver, FacetName, Facets } from '../facet/driver.ts'
import type { Driver } from '../facet/first.ts'

/** A driver with all facets. Reading a facet that the engine lacks throws `UNSUPPORTED`. */
export interface CompleteDriver extends Facets, CompleteConnection {}

/**
 * All members of `Connection`, also those that a driver may omit. Only `spans`, `measures` and `ping` stay optional,
 * because without them there is nothing to report, and the flag `borrowsValues`.
 */
type CompleteConnection = Required<
  Omit<Connection, 'connect' | 'lacks' | 'emulates' | 'borrowsValues' | 'spans' | 'measures' | 'ping'>
> &
  Pick<Connection, 'borrowsValues' | 'spans' | 'measures' | 'ping'>

interface FacetPlace<Name extends FacetName> {
  /** The member of the first driver contract that is or contains the facet. */
  readonly first:
    | 'keyValue'
    | 'eventualMaps'
    | 'registers'
    | 'queue'
    | 'topic'
    | 'lease'
    | 'peers'
    | 'transactions'
    | 'nodes'
  /** The purpose of the facet, for error messages. */
  readonly use: string
  /** The methods of the facet, and whether a driver must have each of them. */
  readonly methods: { readonly [Method in keyof Facets[Name]]-?: boolean }
}

const PLACES: { readonly [Name in FacetName]: FacetPlace<Name> } = {
  maps: {
    first: 'keyValue',
    use: 'maps',
    methods: {
      get: true,
      getAs: false,
      set: true,
      delete: true,
      writeWithAck: false,
      clear: false,
      scan: true,
      list: false,
    },
  },
  watches: { first: 'keyValue', use: 'watches of maps', methods: { watch: true } },
  eventualMaps: {
    first: 'eventualMaps',
    use: 'eventually consistent maps',
    methods: { read: true, write: true, scan: true, list: true },
  },
  registers: {
    first: 'registers',
    use: "maps with `consensus: 'paxos'`",
    methods: { get: true, set: true, delete: true, scan: true, list: true },
  },
  queues: { first: 'queue', use: 'queues', methods: { send: true, consume: true } },
  queueAdmin: {
    first: 'queue',
    use: 'administration of queues',
    methods: { queues: true, stats: true, pause: true, purge: true, delete: true, overview: false },
  },
  messages: {
    first: 'queue',
    use: 'access to single messages',
    methods: {
      peek: true,
      held: false,
      find: false,
      inspect: true,
      move: true,
      remove: true,
      redrive: true,
      forget: false,
    },
  },
  flows: {
    first: 'queue',
    use: 'flows and results',
    methods: { sendFlow: true, children: true, outcomes: false, result: true },
  },
  schedules: {
    first: 'queue',
    use: 'schedules',
    methods: { schedule: true, unschedule: true, pauseSchedule: true, schedules: true },
  },
  topics: { first: 'topic', use: 'topics', methods: { publish: true, subscribe: true } },
  topicAdmin: {
    first: 'topic',
    use: 'administration of topics',
    methods: {
      topics: true,
      partitions: true,
      groups: true,
      reset: true,
      deleteGroup: false,
      delete: true,
      read: false,
    },
  },
  locks: { first: 'lease', use: 'locks', methods: { acquire: true, verify: true, locks: true } },
  elections: { first: 'lease', use: 'elections', methods: { acquire: true, observe: true } },
  leases: { first: 'lease', use: 'leases', methods: { lease: true } },
  peers: { first: 'peers', use: 'messages between programs', methods: { join: true } },
  transactions: { first: 'transactions', use: 'entities', methods: { shards: true, commit: true } },
  nodes: { first: 'nodes', use: 'questions to single nodes', methods: { ask: true, change: false } },
}
const NAMES = Object.keys(PLACES) as readonly FacetName[]

export function methodsOf<Name extends FacetName>(facet: Name): readonly (keyof Facets[Name])[] {
  return Object.keys(PLACES[facet].methods) as (keyof Facets[Name])[]
}

/** The facets of a driver, whichever contract it follows. */
export function facetsOf(driver: Driver | FacetDriver): Partial<Facets> {
  const members: Partial<Facets & Driver> = driver as object
  const found = NAMES.map((name) => [name, members[name] ?? members[PLACES[name].first]])
  return Object.fromEntries(found.filter(([, facet]) => facet !== undefined))
}

/** Throws unless the driver has at least one facet, and each of its facets has all methods. */
export function checkFacets(name: string, driver: Driver | FacetDriver): void {
  const facets = facetsOf(driver)
  if (Object.keys(facets).length === 0)
    throw badArgument(name, 'a driver with at least one facet, such as `maps`', driver)
  for (const facet of NAMES) {
    const given: object | undefined = facets[facet]
    const needed = Object.entries(PLACES[facet].methods).flatMap(([method, isNeeded]) => (isNeeded ? [method] : []))
    const missing = needed.find((method) => given !== undefined && !(method in given))
    if (missing === undefined) continue
    const remedy = `add it, or leave \`${facet}\` out`
    throw badArgument(`${name}.${facet}.${missing}`, 'a function', undefined, { remedy })
  }
}

/**
 * Gives a driver all facets. Callers use the driver's own facets directly: nothing lies between them and the engine.
 *
 * @param refuse throws when a facet is read that the driver lacks
 */
export function completeDriver(
  driver: Driver | FacetDriver,
  refuse: (driver: Driver | FacetDriver, facet: FacetName) => never = unsupported,
): CompleteDriver {
  const { name } = driver
  let isClosed = false
  const check = ({ signal }: CallOptions): void => {
    signal?.throwIfAborted()
    if (isClosed) throw new TroupeError('CLOSED', `the driver '${name}' is closed: open another one`)
  }
  const connection: CompleteConnection = {
    name,
    ...(driver.ping && { ping: driver.ping.bind(driver) }),
    ...(driver.spans === undefined ? {} : { spans: driver.spans }),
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
  const complete = { ...connection, ...(measures && { measures }), ...facetsOf(driver) }
  for (const facet of NAMES) {
    if (!(facet in complete)) Object.defineProperty(complete, facet, { get: () => refuse(driver, facet) })
  }
  return complete as CompleteDriver
}

function unsupported(driver: Driver | FacetDriver, facet: FacetName): never {
  const { first, use } = PLACES[facet]
  throw new TroupeError(
    'UNSUPPORTED',
    `the driver '${driver.name}' does not support ${use}: name a driver that has \`${facet}\`, or use Troupe's own engine`,
    { details: { driver: driver.name, facet: driver.keyValue === undefined ? facet : first } },
  )
}
