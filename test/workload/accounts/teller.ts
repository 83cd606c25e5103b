/** Makes and records the calls of the `accounts` workload. A teller runs in the simulation, and against real nodes. */

import type { HandlerContext, Worker } from '../../../src/api/message/worker/handler.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { Transaction } from '../../../src/api/transaction/run.ts'
import { pick, type Random } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { AccountEvent, Begun } from '../check/accounts.ts'
import { attempt } from '../workload.ts'
import { type Account, accountsOf, EMPTY, JOURNAL, notesOf, ORDERS, type Place } from './books.ts'

export interface TellerPorts {
  readonly troupe: Troupe
  /** A name that no other teller has. */
  readonly name: string
  readonly random: Random
  readonly timeout: Millis
  /** The time on a clock that all tellers share. */
  readonly now: () => Millis
  /** The number of the book that is in use. */
  readonly book: () => number
  readonly record: (event: AccountEvent) => void
  /** Called just before a transfer or a handler commits. */
  readonly onCommit?: () => void
}

/** Each method makes one call, and resolves with whether it has succeeded. */
export class Teller {
  readonly #ports: TellerPorts
  readonly #options: { readonly timeout: Millis }
  #calls = 0

  constructor(ports: TellerPorts) {
    this.#ports = ports
    this.#options = { timeout: ports.timeout }
  }

  /** Makes a random call. */
  act(): Promise<boolean> {
    const { random, book } = this.#ports
    const [accounts, notes] = [accountsOf(book()), notesOf(book())]
    const drawn = random.below(20)
    if (drawn < 8) return this.#transfer(accounts, notes)
    if (drawn < 12) return this.total(book())
    if (drawn < 14) return this.get(pick(random, accounts))
    if (drawn < 16) return this.get(pick(random, notes))
    if (drawn < 18) return this.update(pick(random, accounts))
    return drawn < 19 ? this.set(pick(random, notes)) : this.#swap(pick(random, notes))
  }

  /** Reads all accounts of a book in one transaction: at once, or one after the other. */
  async total(book: number): Promise<boolean> {
    const { troupe, random, record } = this.#ports
    const [call, accounts, isAtOnce] = [this.#call(), accountsOf(book), random.below(3) > 0]
    const readAll = async (transaction: Transaction): Promise<number> => {
      const run = call.run()
      const found = isAtOnce ? await Promise.all(accounts.map((place) => run.get(transaction, place))) : []
      for (const place of accounts.slice(found.length)) found.push(await run.get(transaction, place))
      call.propose(run)
      return found.reduce((sum, { balance }) => sum + balance, 0)
    }
    const told = (total: number): void => record({ type: 'total', id: call.id, total })
    return call.end(troupe.transaction(readAll, this.#options).then(told))
  }

  get(place: Place): Promise<boolean> {
    const call = this.#call()
    const reading = this.#ports.troupe.map(place.map).get(place.key, this.#options)
    return call.end(reading.then((found) => call.propose(call.run().read(place, found?.value))))
  }

  set(note: Place): Promise<boolean> {
    const call = this.#call()
    const run = call.run()
    const value = run.write(note, EMPTY)
    call.propose(run)
    return call.end(this.#ports.troupe.map(note.map).set(note.key, value, this.#options))
  }

  /** Rewrites a key with the same balance, by compare-and-set. */
  update(place: Place): Promise<boolean> {
    const call = this.#call()
    const change = (found: Account | undefined): Account => {
      const run = call.run().read(place, found)
      const value = run.write(place, found ?? EMPTY)
      call.propose(run)
      return value
    }
    return call.end(this.#ports.troupe.map(place.map).update(place.key, change, this.#options))
  }

  /** Starts a worker whose handler overwrites two notes, and adds an entry to the journal. */
  work(signal: AbortSignal): Worker {
    return this.#ports.troupe
      .queue(ORDERS)
      .work(({ value }, context) => this.#handle(value.by, context), { concurrency: 2, signal })
  }

  async #handle(order: string, context: HandlerContext): Promise<void> {
    const { random, book, record, now, onCommit } = this.#ports
    // From now on, every read must see the transfer that has emitted this message.
    record({ type: 'end', id: order, at: now(), outcome: 'ok' })
    const call = this.#call()
    const run = call.run()
    for (const note of twoOf(random, notesOf(book()))) context.set(note.map, note.key, run.write(note, EMPTY))
    context.emit(JOURNAL, { by: run.id, amounts: {}, order }, { key: order })
    call.propose(run, true)
    onCommit?.()
    await call.end(context.commit(), 'FENCED', 'LEASE_LOST')
  }

  #swap(note: Place): Promise<boolean> {
    const call = this.#call()
    const run = call.run()
    const value = run.write(note, EMPTY)
    call.propose(run)
    const swapping = this.#ports.troupe.map(note.map).getAndSet(note.key, value, this.#options)
    return call.end(swapping.then((former) => call.propose(run.read(note, former?.value))))
  }

  /** Moves an amount. Some transfers also read a key that they do not write, or write a note that they have not read. */
  #transfer(accounts: readonly Place[], notes: readonly Place[]): Promise<boolean> {
    const { troupe, random, onCommit } = this.#ports
    const [from, to] = twoOf(random, accounts)
    const amount = 1 + random.below(100)
    const amounts = { [from.name]: -amount, [to.name]: amount }
    const [witness, note] = [pick(random, [...accounts, ...notes]), pick(random, notes)]
    const [hasWitness, hasNote, hasOrder] = [random.below(2) === 0, random.below(4) === 0, random.below(3) === 0]
    const call = this.#call()
    const transfer = async (transaction: Transaction): Promise<void> => {
      const run = call.run()
      if (hasWitness) await run.get(transaction, witness)
      for (const place of [from, to]) {
        const { balance, transfers } = await run.get(transaction, place)
        const changed = { balance: balance + (place === from ? -amount : amount), transfers: transfers + 1 }
        transaction.set(place.map, place.key, run.write(place, changed))
      }
      if (hasNote) transaction.set(note.map, note.key, run.write(note, EMPTY))
      transaction.emit(JOURNAL, { by: run.id, amounts, hasOrder }, { key: from.name })
      if (hasOrder) transaction.emit(ORDERS, { by: run.id }, { key: run.id })
      call.propose(run, true)
      onCommit?.()
    }
    return call.end(troupe.transaction(transfer, this.#options))
  }

  #call(): TellerCall {
    return new TellerCall(`${this.#ports.name}.${++this.#calls}`, this.#ports)
  }
}

function twoOf(random: Random, places: readonly Place[]): readonly [Place, Place] {
  const first = pick(random, places)
  const others = places.filter((place) => place !== first)
  return [first, pick(random, others)]
}

/** One call. Its function may run several times, and only the last run may take effect. */
class TellerCall {
  readonly id: string
  readonly #ports: TellerPorts
  readonly #invokedAt: Millis
  #runs = 0
  /** The run that may take effect. */
  #proposed: string | undefined

  constructor(id: string, ports: TellerPorts) {
    this.id = id
    this.#ports = ports
    this.#invokedAt = ports.now()
  }

  run(): TellerRun {
    this.#settle('failed')
    return new TellerRun(`${this.id}/${++this.#runs}`)
  }

  propose({ id, reads, writes }: TellerRun, emits = false): void {
    const event: Begun = { type: 'call', id, at: this.#invokedAt, reads: { ...reads }, writes, emits }
    this.#proposed = id
    this.#ports.record(event)
  }

  async end(call: Promise<unknown>, ...codes: readonly string[]): Promise<boolean> {
    const { outcome } = await attempt(call, ...codes)
    if (outcome !== 'unknown') this.#settle(outcome)
    return outcome === 'ok'
  }

  #settle(outcome: 'ok' | 'failed'): void {
    const { record, now } = this.#ports
    if (this.#proposed !== undefined) record({ type: 'end', id: this.#proposed, at: now(), outcome })
    this.#proposed = undefined
  }
}

/** The reads and writes of one run. */
class TellerRun {
  readonly id: string
  readonly reads: Record<string, string> = {}
  readonly writes: Record<string, string> = {}

  constructor(id: string) {
    this.id = id
  }

  async get(transaction: Transaction, place: Place): Promise<Account> {
    const found = await transaction.get(place.map, place.key)
    this.read(place, found)
    return found ?? EMPTY
  }

  read({ name }: Place, found: Account | undefined): this {
    this.reads[name] = found?.by ?? ''
    return this
  }

  /** Returns the value to write. */
  write({ name }: Place, { balance, transfers }: Omit<Account, 'by'>): Account {
    this.writes[name] = this.id
    return { by: this.id, balance, transfers }
  }
}
