/** A program that makes every kind of call, times each one, and keeps a ledger of their effects. */

import type { ActorRef } from '../../src/api/actor/process/actor-ref.ts'
import type { HandlersOf } from '../../src/api/actor/process/definition.ts'
import { defineActor } from '../../src/api/actor/server/definition.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineEntity } from '../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { defineWorkflow } from '../../src/api/workflow/definition/define.ts'
import { defineQuery, defineUpdate } from '../../src/api/workflow/definition/request.ts'
import { required } from '../../src/base/assert.ts'
import { pick, type SeededRandom } from '../../src/base/random.ts'
import type { NativeDriver } from '../../src/native/client/native.ts'
import type { Computer } from '../../src/testing/simulation/world/computer.ts'
import type { TimedCall } from './progress.ts'

const VALUE = 'x'.repeat(2000)
const ENTITIES = 4

const values = defineMap<string>('values')
const books = defineMap<number>('books')
const jobs = defineQueue<string>('jobs')
const echo = defineActor('echo', { state: () => 0, handlers: { say: (_, text: string) => text } })
const counter = defineEntity('counter', { state: () => 0, handlers: { add: (self) => ++self.state } })
const pay = defineUpdate<number, number>('pay')
const paid = defineQuery<void, number>('paid')
const order = defineWorkflow('order', async (run) => {
  let sum = 0
  run.handle(paid, () => sum)
  run.handle(pay, (cents) => (sum += cents))
  await run.until(() => sum > 0)
  return run.step('pack', () => sum)
})

/** The notes that all programs share. */
export class CallLedger {
  readonly calls: TimedCall[] = []
  /** The broken promises of safety. */
  readonly faults: string[] = []
  /** The keys whose writes were confirmed. */
  readonly written: string[] = ['none']
  /** The confirmed messages, records and changes that have not arrived yet. */
  readonly owed: Set<string> = new Set()
  readonly arrivals: Map<string, () => void> = new Map()
  readonly counts: Set<string> = new Set()
  readonly held: Set<string> = new Set()

  demand(isSo: boolean, fault: string): void {
    if (!isSo) this.faults.push(fault)
  }
}

export interface CallerParts {
  readonly computer: Computer
  readonly driver: NativeDriver
  readonly random: SeededRandom
  readonly ledger: CallLedger
}

export class CallMaker {
  readonly name: string
  readonly computer: Computer
  readonly #troupe: Troupe
  readonly #random: SeededRandom
  readonly #ledger: CallLedger
  /** The programs whose actors this one calls, and with which it shares its lock. */
  partners: readonly string[] = []
  #rounds = 0
  #commits = 0

  constructor({ computer, driver, random, ledger }: CallerParts) {
    this.name = computer.name
    this.computer = computer
    this.#random = random
    this.#ledger = ledger
    const ports = { clock: computer, scheduler: computer, random: random.fork() }
    this.#troupe = createTroupe({ driver, ...ports, entities: [counter], workflows: [order] })
  }

  /** Starts the program's actor, worker, subscription and watch. */
  async listen(): Promise<void> {
    const troupe = this.#troupe
    await troupe.actors.group<never, string>('echoes').join(await troupe.spawn(echo), { meta: this.name })
    await troupe.map(values).set('none', VALUE)
    troupe.queue(jobs).work(({ value }) => this.#arrived(value))
    const watch = async (): Promise<void> => {
      for await (const { key } of this.#changes.watch()) this.#arrived(key)
    }
    const subscribe = async (): Promise<void> => {
      for await (const batch of this.#news.subscribe({ group: 'readers', from: 'earliest' })) {
        for (const { value } of batch.records) this.#arrived(value)
        await batch.commit().catch(() => {})
      }
    }
    for (const stream of [watch, subscribe])
      stream().catch((error: unknown) =>
        this.#ledger.faults.push(`a stream of ${this.name} has ended: ${String(error)}`),
      )
  }

  /** Begins one call of each kind, whether or not earlier ones have ended. */
  round(): void {
    const [troupe, ledger] = [this.#troupe, this.#ledger]
    const id = `${this.name} ${++this.#rounds}`
    const calls: Record<string, () => Promise<unknown>> = {
      write: async () =>
        ledger.written.push(
          await troupe
            .map(values)
            .set(id, VALUE)
            .then(() => id),
        ),
      read: () => this.#read(required(ledger.written.at(-1), 'a written key')),
      transaction: () => this.#transact(),
      lock: () => troupe.withLock(this.#lock, () => this.#hold()),
      queue: () => this.#deliver(`job ${id}`, (value) => troupe.queue(jobs).send(value)),
      topic: () => this.#deliver(`record ${id}`, (value) => this.#news.publish(value)),
      watch: () => this.#deliver(`change ${id}`, (key) => this.#changes.set(key, 1)),
      actor: () => this.#say(id),
      entity: () => this.#count(`counter ${this.#random.below(ENTITIES)}`),
    }
    for (const [kind, call] of Object.entries(calls)) this.#time(kind, call).catch(() => {})
    this.#order(id).catch(() => {})
  }

  /** Checks after the faults that each confirmed write is there, and each transaction whole. */
  async audit(): Promise<void> {
    await Promise.all(this.#ledger.written.filter((key) => key.startsWith(this.name)).map((key) => this.#read(key)))
    const [debit = 0, credit = 0] = await this.#troupe.transaction((t) =>
      Promise.all(this.#accounts.map((key) => t.get(books, key))),
    )
    const isRight = debit === credit && debit >= this.#commits && debit <= this.#rounds
    this.#ledger.demand(isRight, `${this.#commits} commits of ${this.name} have left ${debit} and ${credit}`)
  }

  get #lock(): string {
    return this.partners.join()
  }

  get #changes() {
    return this.#troupe.map(defineMap<number>(`changes-${this.name}`))
  }

  get #news() {
    return this.#troupe.topic(defineTopic<string>(`news-${this.name}`))
  }

  get #accounts(): readonly string[] {
    return [`debit of ${this.name}`, `credit of ${this.name}`]
  }

  async #time<Result>(kind: string, call: () => Promise<Result>): Promise<Result> {
    const { computer, name: program } = this
    const timed: TimedCall = { program, kind, began: computer.trueNow, ended: undefined, error: undefined }
    this.#ledger.calls.push(timed)
    try {
      return await call()
    } catch (error) {
      timed.error = String(error)
      throw error
    } finally {
      timed.ended = computer.trueNow
    }
  }

  async #read(key: string): Promise<void> {
    this.#ledger.demand((await this.#troupe.map(values).get(key))?.value === VALUE, `the write of '${key}' is lost`)
  }

  async #transact(): Promise<void> {
    await this.#troupe.transaction(async (t) => {
      await Promise.all(this.#accounts.map(async (key) => t.set(books, key, ((await t.get(books, key)) ?? 0) + 1)))
    })
    this.#commits++
  }

  async #hold(): Promise<void> {
    const { computer } = this
    const { held } = this.#ledger
    this.#ledger.demand(!held.has(this.#lock), `${this.name} has got a lock that is held`)
    held.add(this.#lock)
    await new Promise<void>((resolve) => void computer.at(computer.now() + 1, resolve))
    held.delete(this.#lock)
  }

  /** A reference ends with the connection to its actor, so each call asks the group for one. */
  async #say(text: string): Promise<void> {
    const others = this.partners.filter((name) => name !== this.name)
    const name = others.length === 0 ? this.name : pick(this.#random, others)
    const members = await this.#troupe.actors.group<never, string>('echoes').members()
    const actor = members.find(({ meta }) => meta === name)?.actor as ActorRef<HandlersOf<typeof echo>> | undefined
    if (actor === undefined) throw new Error(`the actor of ${name} is missing from its group`)
    this.#ledger.demand((await actor.call.say(text)) === text, `the actor of ${name} has mixed up its calls`)
  }

  async #count(id: string): Promise<void> {
    const count = `${id} is ${await this.#troupe.entity(counter, id).add()}`
    this.#ledger.demand(!this.#ledger.counts.has(count), `two calls were told that ${count}`)
    this.#ledger.counts.add(count)
  }

  async #order(id: string): Promise<void> {
    const run = await this.#time('start', () => this.#troupe.workflow(order).start(undefined, { id }))
    const answers = [
      await this.#time('query', () => run.query(paid, undefined)),
      await this.#time('update', () => run.update(pay, 7)),
      await this.#time('result', () => run.result()),
    ]
    this.#ledger.demand(answers.join() === '0,7,7', `the run '${id}' has answered ${answers.join()}`)
  }

  /** Sends a value, and waits until it has reached its handler, subscriber or watch. */
  async #deliver(value: string, send: (value: string) => Promise<unknown>): Promise<void> {
    const { arrivals, owed } = this.#ledger
    const arrival = new Promise<void>((resolve) => void arrivals.set(value, resolve))
    await send(value)
    if (arrivals.has(value)) owed.add(value)
    await arrival
  }

  #arrived(value: string): void {
    const { arrivals, owed } = this.#ledger
    arrivals.get(value)?.()
    arrivals.delete(value)
    owed.delete(value)
  }
}
