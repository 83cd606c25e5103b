/** Describes and checks the option `drivers`, which names an engine for each kind of data. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import type { Connection, FacetDriver, Facets, Feature } from '../contract.ts'
import { isOwnQueue } from '../convention/outbox.ts'
import { acceptDriver } from './complete.ts'

/** The facets of each kind of data that can have an engine of its own. */
export interface FacetsOfData {
  readonly maps: 'maps' | 'watches' | 'expiry' | 'atomics' | 'transactions'
  readonly queues: 'queues' | 'queueAdmin' | 'messages' | 'flows' | 'schedules'
  readonly topics: 'topics' | 'topicAdmin'
  readonly locks: 'locks' | 'elections' | 'leases'
}

export type Kind = keyof FacetsOfData

export const KINDS: readonly Kind[] = ['maps', 'queues', 'topics', 'locks']
/** Matches the name of a queue, with or without its placement. */
const QUEUE_NAME = /^[\w.:/-]{1,128}(@[\w.:/-]{1,128})?$/

/** The drivers of {@link Drivers}, after `acceptDrivers`. */
export type AcceptedDrivers = { readonly [Name in Kind]?: FacetDriver } & {
  /** The engines of single queues, by the names of the queues. */
  readonly movedQueues?: ReadonlyMap<string, FacetDriver>
}

/** The engine for each kind of data. The same driver can be named for several kinds. */
export interface Drivers {
  /** The engine of maps and their transactions, and of latches and barriers. */
  readonly maps?: FacetDriver
  /**
   * The engine of queues, flows and schedules. An object such as `{ emails: driver }` moves only the queues with these
   * names. The others stay in `driver`, in Troupe's own engine, or else in the engine of maps.
   */
  readonly queues?: FacetDriver | Readonly<Record<string, FacetDriver>>
  /** The engine of topics. */
  readonly topics?: FacetDriver
  /** The engine of locks, semaphores, elections and leases. */
  readonly locks?: FacetDriver
}

/** The type of the engine that has a kind of data, or most of it; undefined for none. `Rest` is the option `driver`. */
export type EngineOfData<Given extends Drivers, Rest, Name extends keyof FacetsOfData> = Given extends {
  readonly [Same in Name]: infer Named
}
  ? Named extends { readonly name: string }
    ? Named
    : [Rest] extends [undefined]
      ? Given['maps']
      : Rest
  : Rest

/** The facets that an engine of this type has for a kind of data. */
export type FacetsOfEngine<Engine, Name extends keyof FacetsOfData> = Extract<FacetsOfData[Name], keyof Engine>

/**
 * The type of the driver that follows from {@link Drivers}: it has the facets and features of each engine for its kind
 * of data. An engine of maps with queues and transactions also lends its schedules, and with its locks runs entities.
 */
export type CombinedDriver<
  Given extends Drivers,
  Rest = undefined,
  Store = EngineOfData<Given, Rest, 'maps'>,
  Lent = 'transactions' extends keyof Store ? FacetsOfEngine<Store, 'queues'> : never,
> = Omit<Connection, 'lacks'> &
  Pick<
    Facets,
    | { [Name in keyof FacetsOfData]: FacetsOfEngine<EngineOfData<Given, Rest, Name>, Name> }[keyof FacetsOfData]
    | Extract<'peers', keyof Store>
    | (EngineOfData<Given, Rest, 'queues'> extends undefined ? never : Extract<'schedules', Lent>)
  > & {
    readonly lacks: readonly (
      | (['queues', EngineOfData<Given, Rest, 'locks'>] extends [Lent, Store] ? never : 'maps.entities')
      | {
          [Name in keyof FacetsOfData]: EngineOfData<Given, Rest, Name> extends {
            readonly lacks: readonly (infer Lacked extends Feature)[]
          }
            ? Extract<Feature extends Lacked ? never : Lacked, `${Name}.${string}`>
            : never
        }[keyof FacetsOfData]
    )[]
  }

/**
 * Checks that each driver has its kind of data.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if a driver is named for a kind of data that it does not support
 */
export function acceptDrivers(name: string, drivers: Drivers): AcceptedDrivers {
  refuseUnknownOptions(name, drivers, new Set(KINDS))
  const kinds = KINDS.filter((kind) => drivers[kind] !== undefined)
  if (kinds.length === 0) throw badArgument(name, `an object with at least one of ${KINDS.join(', ')}`, drivers)
  const accept = (option: string, given: unknown, kind: Kind): FacetDriver => {
    const driver = acceptDriver(option, given)
    if (driver[kind] !== undefined) return driver
    throw invalidArgument(`\`${option}\` is '${driver.name}', which has no ${kind}: name another driver`)
  }
  const moved = movedOf(`${name}.queues`, drivers.queues)
  const whole = kinds.filter((kind) => kind !== 'queues' || moved === undefined)
  const accepted = Object.fromEntries(whole.map((kind) => [kind, accept(`${name}.${kind}`, drivers[kind], kind)]))
  if (moved === undefined) return accepted
  const engines = moved.map(([queue, given]) => [queue, accept(`${name}.queues.${queue}`, given, 'queues')] as const)
  return { ...accepted, movedQueues: new Map(engines) }
}

/** Returns the names of single queues with their drivers; undefined if the option is not of this form. */
function movedOf(option: string, given: unknown): readonly (readonly [string, unknown])[] | undefined {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) return undefined
  const entries = Object.entries(given)
  if (entries.length === 0 || typeof Reflect.get(given, 'name') === 'string') return undefined
  const wrong = entries.find(([queue]) => !QUEUE_NAME.test(queue) || isOwnQueue(queue))
  if (wrong === undefined) return entries
  throw badArgument(`a key of \`${option}\``, 'the name of a queue of your application', wrong[0])
}

/** Names `rest` for each kind of data that it supports, and for which `drivers` names no engine. */
export function withRest(drivers: AcceptedDrivers, rest: FacetDriver): AcceptedDrivers {
  const kinds = KINDS.filter((kind) => rest[kind] !== undefined)
  return { ...Object.fromEntries(kinds.map((kind) => [kind, rest])), ...drivers }
}
