/** Combines several engines into one driver: each kind of data goes to the engine that is named for it. */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type {
  Connection,
  Driver,
  Emulation,
  FacetDriver,
  FacetName,
  Facets,
  Feature,
  Queues,
  Transactions,
} from '../contract.ts'
import { FACET_NAMES, FACETS } from '../operations.ts'
import { acceptDriver, facetsOf } from './complete.ts'
import { withEffects } from './wrap.ts'

/** The facets of each kind of data that can have an engine of its own. */
export interface FacetsOfData {
  readonly maps: 'maps' | 'watches' | 'expiry' | 'atomics' | 'transactions'
  readonly queues: 'queues' | 'queueAdmin' | 'messages' | 'flows' | 'schedules'
  readonly topics: 'topics' | 'topicAdmin'
  readonly locks: 'locks' | 'elections' | 'leases'
}

type Kind = keyof FacetsOfData

/** The drivers of {@link Drivers}, after `acceptDrivers`. */
export type FacetDrivers = { readonly [Name in Kind]?: FacetDriver }

const KINDS: readonly Kind[] = ['maps', 'queues', 'topics', 'locks']

/** The engine for each kind of data. The same driver can be named for several kinds. */
export interface Drivers {
  /** The engine of maps and their transactions, and of latches and barriers. */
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
        ? Exclude<FacetsOfData[Name], Exclude<'expiry' | 'atomics' | 'transactions', keyof Given[Name]>>
        : Extract<FacetsOfData[Name], keyof Given[Name]>
    }[keyof Given & keyof FacetsOfData]
  > & {
    readonly lacks: readonly (
      | 'maps.entities'
      | {
          [Name in keyof Given & keyof FacetsOfData]: Given[Name] extends {
            readonly lacks: readonly (infer Lacked extends Feature)[]
          }
            ? Extract<Lacked, `${Name}.${string}`>
            : never
        }[keyof Given & keyof FacetsOfData]
    )[]
  }

/**
 * Checks that each driver has its kind of data, and returns them with facets.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if a driver is named for a kind of data that it does not support
 */
export function acceptDrivers(name: string, drivers: Drivers): FacetDrivers {
  refuseUnknownOptions(name, drivers, new Set(KINDS))
  const kinds = KINDS.filter((kind) => drivers[kind] !== undefined)
  if (kinds.length === 0) throw badArgument(name, `an object with at least one of ${KINDS.join(', ')}`, drivers)
  const accepted: { [Name in Kind]?: FacetDriver } = {}
  for (const kind of kinds) {
    // A driver that is named for several kinds must stay one object, which is connected and closed once.
    const first = kinds.find((other) => drivers[other] === drivers[kind]) ?? kind
    const driver = accepted[first] ?? acceptDriver(`${name}.${kind}`, drivers[kind])
    if (driver[kind] === undefined)
      throw invalidArgument(`\`${name}.${kind}\` is '${driver.name}', which has no ${kind}: name another driver`)
    accepted[kind] = driver
  }
  return accepted
}

/**
 * Combines the given drivers into one.
 *
 * @param own the driver of Troupe's own engine, for everything that `drivers` does not name
 */
export function combineDrivers(drivers: FacetDrivers, own?: FacetDriver): FacetDriver {
  const engineOf = (kind: Kind): FacetDriver | undefined => drivers[kind] ?? own
  const engines = [...new Set([own, ...KINDS.map((kind) => drivers[kind])])].filter((engine) => engine !== undefined)
  const facets: Partial<Record<FacetName, unknown>> = {}
  for (const name of FACET_NAMES) {
    const { data } = FACETS[name]
    facets[name] = (data === undefined ? own : engineOf(data))?.[name]
  }
  const apartFrom = (kind: Kind): Separate => new Map(EFFECTS.filter(([, of]) => engineOf(of) !== engineOf(kind)))
  facets.queues = queuesApart(engineOf('queues')?.queues, apartFrom('queues'))
  facets.transactions = transactionsApart(engineOf('maps')?.transactions, apartFrom('maps'))
  const lacks = new Set(KINDS.flatMap((kind) => lackedIn(kind, drivers[kind])))
  // Offer entities only if one engine has all their data: an entity commits its state, its messages and its lock's
  // token together.
  if (KINDS.some((kind) => kind !== 'topics' && drivers[kind] !== undefined)) lacks.add('maps.entities')
  return {
    ...connectionOf(engines, own),
    ...facetsOf(facets as Partial<Facets>),
    lacks: [...lacks],
    emulates: KINDS.flatMap((kind) => emulatedIn(kind, drivers[kind])),
  }
}

function connectionOf(engines: readonly FacetDriver[], own: FacetDriver | undefined): FacetDriver {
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
      const ask = async (engine: FacetDriver): Promise<unknown> =>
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

function lackedIn(kind: Kind, driver: FacetDriver | undefined): readonly Feature[] {
  return (driver?.lacks ?? []).filter((feature) => feature.startsWith(`${kind}.`))
}

function emulatedIn(kind: Kind, driver: FacetDriver | undefined): readonly Emulation[] {
  return (driver?.emulates ?? []).filter(({ name }) => name.split('.')[0] === kind)
}

/** The kind of data that each effect of a handler or transaction changes. */
const EFFECTS: readonly (readonly [string, Kind])[] = [
  ['set', 'maps'],
  ['delete', 'maps'],
  ['expect', 'maps'],
  ['send', 'queues'],
  ['publish', 'topics'],
]

/** The effects whose data is in another engine, by their types. */
type Separate = ReadonlyMap<string, Kind>

/** Refuses effects on data in other engines: no engine can commit them together with its own changes. */
function refuseSeparate(
  effects: readonly { readonly type: string }[],
  separate: Separate,
  why: (kind: Kind) => string,
): void {
  for (const { type } of effects) {
    const kind = separate.get(type)
    if (kind !== undefined) throw new TroupeError('UNSUPPORTED', why(kind), { details: { effect: type } })
  }
}

function queuesApart(queues: Queues | undefined, separate: Separate): Queues | undefined {
  if (queues === undefined || separate.size === 0) return queues
  const why = (kind: Kind): string =>
    `a handler cannot commit a change of ${kind} together with its message, because \`drivers\` names different engines for ${kind} and queues: call \`troupe\` in the handler instead`
  return {
    send: (queue, message, options) => queues.send(queue, message, options),
    consume: (queue, options) =>
      withEffects(queues.consume(queue, options), (effects) => {
        refuseSeparate(effects, separate, why)
        return effects
      }),
  }
}

function transactionsApart(transactions: Transactions | undefined, separate: Separate): Transactions | undefined {
  if (transactions === undefined || separate.size === 0) return transactions
  const why = (kind: Kind): string =>
    `a transaction cannot change ${kind}, because \`drivers\` does not name the engine of maps for them: name it for both, or call \`troupe\` after the transaction`
  return {
    ...(transactions.read && { read: transactions.read.bind(transactions) }),
    shards: (map, options) => transactions.shards(map, options),
    commit: async (place, effects, options) => {
      refuseSeparate(effects, separate, why)
      return transactions.commit(place, effects, options)
    },
  }
}
