/** One driver during a random program, with all that the program remembers of its answers. */

import { createHash } from 'node:crypto'
import type { PostgresDriver } from '../../../src/adapter/postgres/postgres.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Delivery, FacetName, Hold, LeaseHold, NamedQueue, QueueRules } from '../../../src/contract/contract.ts'

export interface Engine {
  readonly driver: Pick<PostgresDriver, FacetName & keyof PostgresDriver>
  now(): number
  /** Returns the messages that a new consumer gets at once. It keeps them until `signal` aborts. */
  take(queue: NamedQueue, credit: number, signal: AbortSignal): Promise<Delivery[]>
}

/** Draws a call and makes it. Returns the answer. */
export type Step = (side: Side, draw: Draw) => unknown
/** Each step with its frequency. */
export type Steps<Name extends string = string> = Readonly<Record<Name, readonly [weight: number, step: Step]>>

export class Draw extends SeededRandom {
  of<const Items extends readonly unknown[]>(...items: Items): Items[number] {
    return items[Math.floor(this.next() * items.length)]
  }

  /** Returns the options with this probability. */
  maybe<const Options>(probability: number, options: Options): Options | undefined {
    return this.next() < probability ? options : undefined
  }

  /** Returns 1 to `most` items. */
  some<Item>(most: number, item: () => Item): Item[] {
    return Array.from({ length: 1 + this.below(most) }, item)
  }

  /** Returns an encoded number. */
  value(): Uint8Array {
    return Uint8Array.of(1, this.below(100))
  }
}

/** Returns the beginning of one text that cannot be compressed. */
export function noise(length: number): string {
  return createHash('shake256', { outputLength: length }).digest('base64url').slice(0, length)
}

export async function all<Item>(items: AsyncIterable<Item> | undefined): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items ?? []) found.push(item)
  return found
}

/** The fields whose values a driver chooses. Later calls use revisions and tokens as conditions. */
const CHOSEN = new Set(['receipt', 'revision', 'token', 'cursor', 'troupe-parent'])

export class Side {
  readonly engine: Engine
  readonly driver: Engine['driver']
  readonly seed: number
  /** The beginning of all names, so that programs can share the tables. */
  readonly prefix: string
  readonly ending = new AbortController()
  readonly rules = new Map<string, QueueRules>()
  readonly sent: { readonly queue: string; readonly id: string }[] = []
  readonly deliveries: Delivery[] = []
  readonly consumed = new Set<string>()
  readonly revisions = new Map<string, bigint>()
  readonly changes: Record<string, unknown[]> = {}
  readonly requests: { readonly cancel: AbortController; hold?: Hold; end?: unknown }[] = []
  readonly leases: LeaseHold[] = []
  /** The arguments of the present step. */
  said: unknown[] = []
  readonly #ids: string[] = []

  constructor(engine: Engine, seed: number, prefix: string) {
    this.engine = engine
    this.driver = engine.driver
    this.seed = seed
    this.prefix = prefix
  }

  /** Notes arguments for the report. */
  say<const Values extends unknown[]>(...values: Values): Values {
    this.said.push(...values)
    return values
  }

  /** Writes a value so that equal behaviour gives equal text. */
  show(value: unknown): string {
    const text = JSON.stringify(this.#plain(value)) ?? 'nothing'
    return text.replaceAll(this.prefix, '').replaceAll('"', '')
  }

  #plain(value: unknown): unknown {
    if (value instanceof Error) return 'code' in value ? value.code : value.stack
    if (value instanceof Uint8Array) return this.#bytes(Buffer.from(value))
    if (typeof value === 'string') return this.#text(value)
    if (typeof value === 'number' && Number.isFinite(value)) return Math.floor(value)
    if (typeof value === 'bigint' || value === Number.POSITIVE_INFINITY) return `${value}`
    if (Array.isArray(value)) return value.map((item) => this.#plain(item))
    if (typeof value !== 'object' || value === null) return value
    const fields = Object.entries(value).filter(([name]) => !CHOSEN.has(name))
    fields.sort(([one], [other]) => (one < other ? -1 : 1))
    return Object.fromEntries(fields.map(([name, item]) => [this.#text(name), this.#plain(item)]))
  }

  /** An error that a driver has written may contain ids. */
  #bytes(bytes: Buffer): string {
    return this.#text(bytes[0] === 123 ? JSON.parse(bytes.toString()).name : `x${bytes.toString('hex')}`)
  }

  #text(text: string): string {
    if (text.length > 100) return `${text.length} long ${createHash('sha1').update(text).digest('hex').slice(0, 6)}`
    if (!/^0\.\d+$/.test(text)) return text
    if (!this.#ids.includes(text)) this.#ids.push(text)
    return `#${this.#ids.indexOf(text) + 1}`
  }
}
