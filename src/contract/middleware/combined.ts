/** Combines several engines into one driver: each kind of data goes to the engine that is named for it. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type {
  Connection,
  Delivery,
  Driver,
  Effect,
  Emulation,
  FacetDriver,
  FacetName,
  Facets,
  Feature,
  Queues,
} from '../contract.ts'
import { checkFacets, facetsOf } from './complete.ts'

/** The facets of each kind of data that can have an engine of its own. */
export interface FacetsOfData {
  readonly maps: 'maps' | 'watches'
  readonly queues: 'queues' | 'queueAdmin' | 'messages' | 'flows' | 'schedules'
  readonly topics: 'topics' | 'topicAdmin'
  readonly locks: 'locks' | 'elections' | 'leases'
}

type Kind = keyof FacetsOfData

const FACETS: { readonly [Name in Kind]: readonly FacetsOfData[Name][] } = {
  maps: ['maps', 'watches'],
  queues: ['queues', 'queueAdmin', 'messages', 'flows', 'schedules'],
  topics: ['topics', 'topicAdmin'],
  locks: ['locks', 'elections', 'leases'],
}
const KINDS = Object.keys(FACETS) as readonly Kind[]

/** The engine for each kind of data. The same driver can be named for several kinds. */
export interface Drivers {
  /** The engine of maps, and of latches and barriers. */
  readonly maps?: FacetDriver | Driver
  /** The engine of queues, flows and schedules. */
  readonly queues?: FacetDriver | Driver
  /** The engine of topics. */
  readonly topics?: FacetDriver | Driver
  /** The engine of locks, semaphores, elections and leases. */
  readonly locks?: FacetDriver | Driver
}

/**
 * The type of the driver that follows from {@link Drivers}: it has the facets and features of each engine for its kind
 * of data.
 */
export type CombinedDriver<Given extends Drivers> = Omit<Connection, 'lacks'> &
  Pick<
    Facets,
    {
      [Name in keyof Given & keyof FacetsOfData]: Given[Name] extends Driver
        ? FacetsOfData[Name]
        : Extract<FacetsOfData[Name], keyof Given[Name]>
    }[keyof Given & keyof FacetsOfData]
  > & {
    readonly lacks: readonly {
      [Name in keyof Given & keyof FacetsOfData]: Given[Name] extends {
        readonly lacks: readonly (infer Lacked extends Feature)[]
      }
        ? Extract<Lacked, `${Name}.${string}`>
        : never
    }[keyof Given & keyof FacetsOfData][]
  }

/**
 * Checks that each driver has its kind of data.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if a driver is named for a kind of data that it does not support
 */
export function checkDrivers(name: string, drivers: Drivers): void {
  refuseUnknownOptions(name, drivers, new Set(KINDS))
  const kinds = KINDS.filter((kind) => drivers[kind] !== undefined)
  if (kinds.length === 0) throw badArgument(name, `an object with at least one of ${KINDS.join(', ')}`, drivers)
  for (const kind of kinds) {
    const driver = drivers[kind]
    if (typeof driver !== 'object' || driver === null || !('name' in driver && 'close' in driver))
      throw badArgument(`${name}.${kind}`, 'a driver', driver)
    checkFacets(`${name}.${kind}`, driver)
    if (facetsOf(driver)[kind] === undefined)
      throw invalidArgument(`\`${name}.${kind}\` is '${driver.name}', which has no ${kind}: name another driver`)
  }
}

/**
 * Combines the given drivers into one.
 *
 * @param own the driver of Troupe's own engine, for everything that `drivers` does not name
 */
export function combineDrivers(drivers: Drivers, own?: Driver | FacetDriver): FacetDriver {
  const engineOf = (kind: Kind): Driver | FacetDriver | undefined => drivers[kind] ?? own
  const engines = [...new Set([own, ...KINDS.map((kind) => drivers[kind])])].filter((engine) => engine !== undefined)
  const facets: Partial<Record<FacetName, unknown>> = own === undefined ? {} : { ...facetsOf(own) }
  // Offer entities only if one engine has all their data: an entity commits its state, its messages and its lock's
  // token together.
  if (KINDS.some((kind) => kind !== 'topics' && drivers[kind] !== undefined)) delete facets.transactions
  for (const kind of KINDS) {
    if (drivers[kind] === undefined) continue
    const found: Partial<Facets> = facetsOf(drivers[kind])
    for (const facet of FACETS[kind]) facets[facet] = found[facet]
  }
  const queues = facets.queues as Queues | undefined
  const separate = EFFECTS.filter(([, kind]) => engineOf(kind) !== engineOf('queues'))
  if (queues !== undefined && separate.length > 0) facets.queues = queuesApart(queues, new Map(separate))
  return {
    ...connectionOf(engines, own),
    ...(Object.fromEntries(Object.entries(facets).filter(([, facet]) => facet !== undefined)) as Partial<Facets>),
    lacks: KINDS.flatMap((kind) => lackedIn(kind, drivers[kind])),
    emulates: KINDS.flatMap((kind) => emulatedIn(kind, drivers[kind])),
  }
}

type Engines = readonly (Driver | FacetDriver)[]

function connectionOf(engines: Engines, own: Driver | FacetDriver | undefined): FacetDriver {
  const status = engines.find((engine) => engine.status !== undefined)
  const measures = own?.measures?.bind(own)
  return {
    name: engines.map(({ name }) => name).join(' and '),
    ...(own?.spans && { spans: own.spans }),
    ...(measures && { measures }),
    ...(status?.status && { status: status.status.bind(status) }),
    connect: async (options) => {
      await Promise.all(engines.map(async (engine) => engine.connect?.(options)))
    },
    ping: async (options) => {
      const ask = async (engine: Engines[number]): Promise<unknown> =>
        engine.ping?.(options) ?? (engine === status ? undefined : engine.status?.(options))
      await Promise.all(engines.map(ask))
    },
    outcome: async (operationId, options) => {
      const answers = await Promise.allSettled(engines.map(async (engine) => engine.outcome?.(operationId, options)))
      let refusal: unknown
      for (const answer of answers) {
        // Ignore that an engine refuses the operation id, because the id may belong to another engine.
        if (answer.status === 'rejected')
          refusal = isTroupeError(answer.reason, 'INVALID_ARGUMENT') ? refusal : answer.reason
        else if (answer.value !== undefined && answer.value !== 'unknown') return answer.value
      }
      if (refusal !== undefined) throw refusal
      return 'unknown'
    },
    settled: async () => {
      await Promise.all(engines.map(async (engine) => engine.settled?.()))
    },
    close: async () => {
      // Wait for all engines, even if one of them cannot close.
      const ends = await Promise.allSettled(engines.map(async (engine) => engine.close()))
      for (const end of ends) if (end.status === 'rejected') throw end.reason
    },
  }
}

function lackedIn(kind: Kind, driver: Driver | FacetDriver | undefined): readonly Feature[] {
  return (driver?.lacks ?? []).filter((feature) => feature.startsWith(`${kind}.`))
}

function emulatedIn(kind: Kind, driver: Pick<FacetDriver, 'name' | 'emulates'> | undefined): readonly Emulation[] {
  return (driver?.emulates ?? []).filter(({ name }) => name.split('.')[0] === kind)
}

/** The effects of a message's handler that concern another kind of data than queues. */
const EFFECTS: readonly (readonly [Effect['type'], Kind])[] = [
  ['set', 'maps'],
  ['delete', 'maps'],
  ['publish', 'topics'],
]

/** Refuses effects of handlers on data in other engines: no engine can commit them together with the message. */
function queuesApart(queues: Queues, separate: ReadonlyMap<Effect['type'], Kind>): Queues {
  const guard = (delivery: Delivery): Delivery => {
    const commit = delivery.commit?.bind(delivery)
    if (commit === undefined) return delivery
    const guarded: Delivery['commit'] = async (effects, options) => {
      const effect = effects.find(({ type }) => separate.has(type))
      if (effect === undefined) return commit(effects, options)
      const kind = separate.get(effect.type)
      throw new TroupeError(
        'UNSUPPORTED',
        `a handler cannot commit a change of ${kind} together with its message, because \`drivers\` names different engines for ${kind} and queues: call \`troupe\` in the handler instead`,
        { details: { effect: effect.type } },
      )
    }
    return Object.defineProperty(delivery, 'commit', { value: guarded })
  }
  return {
    send: (queue, message, options) => queues.send(queue, message, options),
    // Return an iterator instead of a generator, which could only end when the next message comes.
    consume: (queue, options) => ({
      [Symbol.asyncIterator]: () => {
        const deliveries = queues.consume(queue, options)[Symbol.asyncIterator]()
        return {
          next: async () => {
            const next = await deliveries.next()
            return next.done === true ? next : { done: false, value: guard(next.value) }
          },
          return: async () => (await deliveries.return?.()) ?? { done: true, value: undefined },
        }
      },
    }),
  }
}
