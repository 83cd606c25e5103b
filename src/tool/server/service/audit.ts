/**
 * Keeps the actions that are taken through the HTTP API, in two topics of the cluster: one has each action of an
 * operator, and one counts those of programs. If the engine cannot keep these topics, the server logs each action of an
 * operator, and remembers the entries until it ends.
 */

import { waitAtMost } from '../../../api/data/waiting.ts'
import { defineTopic, type TroupeTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { isTroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { isOutage, LONG_PAUSES, type RetryPorts, retry } from '../../../call/retry.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ignoreUnsupported } from '../../operation/dataset.ts'
import type { Kind } from '../access/grant.ts'
import type { AuditAnswer, AuditItem } from '../schema/answer/cluster.ts'

const MOST_ENTRIES = 10_000
const RULES = { partitions: 1, retention: '90d', maxRecords: MOST_ENTRIES } as const
const ACTIONS = defineTopic<AuditItem>('troupe/audit', RULES)
const COUNTS = defineTopic<AuditItem>('troupe/audit-counts', RULES)
const MINUTE_MS: Millis = 60_000
/** How long an action, or the end of the server, waits for the engine to take its entries. */
const WAIT_MS: Millis = 2_000
const AT_ONCE = 100
/** How many refusals of a token get an entry each in a minute. */
const MOST_REFUSALS = 20
/** Stands in a count for several routes or datasets. */
const SEVERAL = '*'

export interface Entry extends AuditItem {
  /** The entries of version 0.5.0, and the counts, have no kind. */
  readonly kind?: Kind
  /** The key of the entry that has announced this action. */
  readonly replaces?: string
}

type MayRead = (kind: Kind, name: string) => boolean

interface Search {
  /** Words that an entry must have. */
  readonly filter: string
  readonly offset: number
  readonly limit: number
}

type Ports = RetryPorts & { readonly random: Parameters<typeof randomId>[0] }

export class Audit {
  readonly #ports: Ports
  readonly #troupe: Troupe | undefined
  readonly #note: (action: string) => void
  /** The entries that the engine has not taken, by the keys of their records. A key tells repeated records apart. */
  readonly #unkept = new Map<string, AuditItem>()
  /** The counts of this minute, by token and outcome. */
  readonly #counts = new Map<string, AuditItem>()
  readonly #closing = new AbortController()
  #refusals = { minute: 0, byToken: new Map<string, number>() }
  #minute: Timer | undefined
  #isCatchingUp = false

  /** @param troupe undefined if its engine cannot read the records of a topic back */
  constructor(ports: Ports, troupe: Troupe | undefined, note: (action: string) => void = () => {}) {
    this.#ports = ports
    this.#troupe = troupe
    this.#note = note
  }

  /** Resolves with the key of the entry, and never rejects. During an outage, the entry waits in memory. */
  async add(entry: Entry): Promise<string> {
    const key = randomId(this.#ports.random).toString(36)
    this.#unkept.set(key, entry)
    if (this.#unkept.size > 3 * MOST_ENTRIES) this.#dropOldest()
    if (!this.#isCatchingUp) await this.#publish(key, entry).catch((error: unknown) => this.#catchUp(error))
    if (this.#unkept.has(key) && entry.count === undefined)
      this.#note(`the engine has not taken this entry of the audit: ${JSON.stringify({ record: key, ...entry })}`)
    return key
  }

  /** Whether this is one of so many refusals of a token that they should only be counted. */
  isFlood({ time, by, error }: AuditItem): boolean {
    if (error !== 'FORBIDDEN') return false
    const minute = Math.floor(time / MINUTE_MS)
    if (minute !== this.#refusals.minute) this.#refusals = { minute, byToken: new Map() }
    const { byToken } = this.#refusals
    const earlier = byToken.get(by) ?? 0
    byToken.set(by, earlier + 1)
    return earlier >= MOST_REFUSALS
  }

  /** Counts an action of a program. That needs no call of the engine before the end of the minute. */
  count({ time, node, by, action, name, error }: AuditItem): void {
    const key = `${error} ${by}`
    const known = this.#counts.get(key) ?? { time, node, by, action, name, ...(error && { error }) }
    this.#counts.set(key, {
      ...known,
      action: known.action === action ? action : SEVERAL,
      name: known.name === name ? name : SEVERAL,
      count: (known.count ?? 0) + 1,
    })
    const { clock, scheduler } = this.#ports
    if (!this.#closing.signal.aborted)
      this.#minute ??= scheduler.at(clock.now() + MINUTE_MS - (time % MINUTE_MS), () => void this.#endMinute())
  }

  /** Stores the counts of the present minute. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#endMinute()
  }

  /** Returns a page of the audit: the newest entries first. */
  async page({ filter, offset, limit }: Search, mayRead: MayRead, options: CallOptions): Promise<AuditAnswer> {
    const own = [...this.#unkept]
    const counts = [...this.#counts.values()]
    const reading = allEnded([ACTIONS, COUNTS].map((topic) => recordsOf(this.#troupe?.topic(topic), options)))
    const kept = await reading.catch((error: unknown) =>
      isOutage(error) ? undefined : (ignoreUnsupported(error) ?? []),
    )
    const words = filter.toLowerCase().split(' ')
    const fits = ({ time: _time, ...entry }: AuditItem): boolean => {
      const text = Object.values(entry).join(' ').toLowerCase()
      return words.every((word) => text.includes(word))
    }
    const entries = new Map<string, Entry>([...(kept ?? []).flat(), ...own])
    for (const { replaces = '' } of entries.values()) entries.delete(replaces)
    const all = [...entries.values(), ...counts].map((entry) => shown(entry, mayRead))
    const items = (filter === '' ? all : all.filter(fits)).reverse().sort((one, other) => other.time - one.time)
    return { items: items.slice(offset, offset + limit), total: items.length, ...(kept ? {} : { isPartial: true }) }
  }

  /** Keeps the newest actions and the newest counts, as the two topics do. */
  #dropOldest(): void {
    for (const sort of Map.groupBy(this.#unkept, ([, { count }]) => count === undefined).values())
      for (const [key] of sort.slice(0, -MOST_ENTRIES)) this.#unkept.delete(key)
  }

  #endMinute(): Promise<unknown> {
    const counts = [...this.#counts.values()]
    this.#counts.clear()
    this.#minute?.cancel()
    this.#minute = undefined
    return waitAtMost(this.#ports, WAIT_MS, Promise.all(counts.map((entry) => this.add(entry))))
  }

  async #publish(key: string, entry: AuditItem): Promise<void> {
    const topic = this.#troupe?.topic(entry.count === undefined ? ACTIONS : COUNTS)
    if ((await topic?.publish(entry, { key, timeout: WAIT_MS })) !== undefined) this.#unkept.delete(key)
  }

  /** Offers the engine the waiting entries until it has taken them all. */
  #catchUp(error: unknown): void {
    const isTransient = (cause: unknown): boolean => !isTroupeError(cause, 'UNSUPPORTED', 'CLOSED')
    if (this.#isCatchingUp || !isTransient(error)) return
    this.#isCatchingUp = true
    const publishAll = async (): Promise<void> => {
      while (this.#unkept.size > 0) {
        const some = this.#unkept.entries().take(AT_ONCE).toArray()
        await allEnded(some.map(([key, entry]) => this.#publish(key, entry)))
      }
      this.#isCatchingUp = false
    }
    retry(this.#ports, { ...LONG_PAUSES, isTransient }, this.#closing.signal, publishAll).catch(() => {
      this.#isCatchingUp = false
    })
  }
}

/** Leaves out what is in a dataset that the reader may not read. */
function shown({ kind, replaces: _replaces, ...entry }: Entry, mayRead: MayRead): AuditItem {
  if (kind === undefined || mayRead(kind, entry.name)) return entry
  const { key: _key, id: _id, run: _run, labels: _labels, selection: _selection, ...rest } = entry
  return rest
}

/** Reads all entries with their keys. The records of version 0.5.0 have no key. */
async function recordsOf(
  topic: TroupeTopic<AuditItem> | undefined,
  options: CallOptions,
): Promise<[string, AuditItem][]> {
  const found: [string, AuditItem][] = []
  let from = (await topic?.partitions(options))?.[0]?.first
  while (topic !== undefined && from !== undefined) {
    const page = await topic.peek({ ...options, partition: 0, from, limit: MOST_ENTRIES })
    for (const { key, offset, value } of page) found.push([key || `#${offset}`, value])
    from = page.next
  }
  return found
}
