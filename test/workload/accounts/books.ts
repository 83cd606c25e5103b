/**
 * Defines the data of the `accounts` workload, and audits it. A book has accounts and notes in maps of every sharding.
 * Its keys begin absent, so its balances always add up to 0. Programs turn to a new book from time to time.
 */

import type { MapDefinition } from '../../../src/api/data/map/map.ts'
import { defineQueue, type QueueDefinition } from '../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../src/api/message/retry.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { defineStrongMaps, OWNERS, type StrongMaps } from '../strong-maps.ts'

export interface Account {
  /** The call that has written this value. */
  readonly by: string
  readonly balance: number
  /** How many transfers have changed the balance. */
  readonly transfers: number
}

export interface Place {
  readonly map: MapDefinition<Account>
  readonly key: string
  /** The name of the key in histories. */
  readonly name: string
}

export interface Entry {
  /** The call that has emitted this entry. */
  readonly by: string
  /** The amounts that a transfer has added, by the names of the accounts. */
  readonly amounts: Readonly<Record<string, number>>
  /** Whether the transfer has also emitted an order. */
  readonly hasOrder?: boolean
  /** The transfer whose order a handler has finished. */
  readonly order?: string
}

export const EMPTY: Account = { by: '', balance: 0, transfers: 0 }
export const MAPS: StrongMaps<Account> = defineStrongMaps('accounts')
/** Nobody consumes the journal. It has an entry for each transfer, and for each finished order. */
export const JOURNAL: QueueDefinition<Entry> = defineQueue('journal')
export const ORDERS: QueueDefinition<{ readonly by: string }> = defineQueue('orders', {
  lease: 2000,
  maxAttempts: 1000,
  retry: fixedDelay(100),
})

const CALL = { timeout: 10_000 }

export function accountsOf(book: number): readonly Place[] {
  return MAPS.flatMap((map) => OWNERS.map((owner) => placeOf(map, `${owner}/${book}`)))
}

/** Notes have no balance, so programs may overwrite them without a read. */
export function notesOf(book: number): readonly Place[] {
  return MAPS.map((map) => placeOf(map, `${OWNERS[1]}/${book}-note`))
}

function placeOf(map: MapDefinition<Account>, key: string): Place {
  return { map, key, name: nameOf(map, key) }
}

function nameOf(map: MapDefinition<Account>, key: string): string {
  return `${map.name}:${key}`
}

export interface Audit {
  /** The calls whose entries the journal has. */
  readonly ids: readonly string[]
  readonly broken: readonly string[]
}

/**
 * Compares all accounts with the journal, while nobody changes them. The journal must have each transfer once. Each
 * order must be finished once, or still wait.
 */
export async function auditBooks(troupe: Troupe): Promise<Audit> {
  const [entries, waiting] = [await messagesOf(troupe, JOURNAL), await messagesOf(troupe, ORDERS)]
  const ids = entries.map(({ by }) => by)
  const handled = countsOf([...entries.flatMap(({ order }) => order ?? []), ...waiting.map(({ by }) => by)])
  const ordered = new Set(entries.filter(({ hasOrder }) => hasOrder).map(({ by }) => by))
  const broken = [
    ...[...countsOf(ids)].filter(([, count]) => count > 1).map(([id]) => `the message of ${id} has arrived twice`),
    ...[...new Set([...ordered, ...handled.keys()])]
      .filter((id) => handled.get(id) !== Number(ordered.has(id)))
      .map((id) => `${id} has emitted ${Number(ordered.has(id))} orders, and ${handled.get(id) ?? 0} have arrived`),
    ...(await compareBalances(troupe, entries)),
  ]
  return { ids, broken }
}

async function compareBalances(troupe: Troupe, entries: readonly Entry[]): Promise<readonly string[]> {
  const booked = new Map<string, Account>()
  for (const [name, amount] of entries.flatMap(({ amounts }) => Object.entries(amounts))) {
    const { balance, transfers } = booked.get(name) ?? EMPTY
    booked.set(name, { by: '', balance: balance + amount, transfers: transfers + 1 })
  }
  const stored = new Map<string, Account>()
  for (const map of MAPS)
    for await (const { key, value } of troupe.map(map).scan(CALL)) stored.set(nameOf(map, key), value)
  const text = ({ balance, transfers }: Account = EMPTY): string => `${balance} after ${transfers} transfers`
  return [...new Set([...booked.keys(), ...stored.keys()])]
    .filter((name) => text(stored.get(name)) !== text(booked.get(name)))
    .map((name) => `${name} has ${text(stored.get(name))}, but the journal says ${text(booked.get(name))}`)
}

async function messagesOf<Value>(troupe: Troupe, queue: QueueDefinition<Value>): Promise<readonly Value[]> {
  const values: Value[] = []
  for (const state of ['waiting', 'delayed'] as const)
    for await (const { value } of troupe.queue(queue).peek({ state, ...CALL })) values.push(value as Value)
  return values
}

function countsOf(ids: readonly string[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const id of ids) counts.set(id, (counts.get(id) ?? 0) + 1)
  return counts
}
