/** The callers of random workflows: they start, signal, update, cancel, kill and fork runs. */

import type { RunEvent } from '../../../src/api/workflow/definition/handle.ts'
import { pick, type Random } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { codeOf, type Message } from './ledger.ts'
import type { Plan } from './plan.ts'
import type { Address, World } from './world.ts'

const ACTS = ['a', 'a', 'b', 'x', 'both', 'both', 'good', 'good', 'bad', 'fork', 'fork'] as const
const REFUSALS: ReadonlySet<string> = new Set(['CONFLICT', 'VALIDATION', 'UNREACHABLE', 'NOT_FOUND'])
/** A new program must begin some of the runs that start so long after it. */
const SHARE_MS: Millis = 5000

export class Callers {
  readonly #world: World
  readonly #random: Random
  #count = 0

  constructor(world: World, random: Random) {
    this.#world = world
    this.#random = random
    world.onEnd = (run) => {
      const act = pick(random, ['a', 'a', 'good', 'cancel', 'nothing', 'nothing', 'nothing', 'nothing'])
      if (act !== 'nothing') world.spawn(world.sleep(0).then(() => this.#act(run, act)))
    }
  }

  /** Starts a random run, and talks to it. The other runs send their signals to the first one. */
  async follow(number: number): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const order = pick(random, ['cancel', 'cancel', 'kill', 'fork', 'fork', 'fork', 'fork'])
    const plan = world.plans.draw(number > 0 && random.below(2) === 0 ? 'timed' : 'plain', order !== 'fork')
    await world.sleep(random.below(4000 * number))
    const runs = [await this.#start(plan, `run-${number}`)]
    const calls: Promise<void>[] = []
    for (let left = 2 + random.below(7); left > 0; left--) {
      await world.sleep(random.below(pick(random, [2, 2000, 8000])))
      const [act, run] = [pick(random, ACTS), pick(random, runs)]
      if (act === 'fork') runs.push(...(await this.#fork(run)))
      else calls.push(...(act === 'both' ? ['x', 'y'] : [act]).map((each) => this.#act(run, each)))
    }
    if (order === 'fork') await this.#fork(pick(random, runs))
    else for (const run of runs) await this.#act(run, order)
    await Promise.all(calls)
  }

  /** Keeps each shard busy with slow steps, while a second program joins and the first one stops. */
  async crowd(): Promise<void> {
    const world = this.#world
    const plan = world.plans.slow(12_000)
    const feed = async (ms: Millis): Promise<Address[]> => {
      const runs: Promise<Address>[] = []
      for (; runs.length < ms / 700; await world.sleep(700)) runs.push(this.#start(plan, `run-${++this.#count}`))
      return Promise.all(runs)
    }
    await feed(3000 + this.#random.below(3000))
    const joined = world.join()
    await feed(SHARE_MS)
    const runs = await feed(12_000)
    if (!runs.some(({ id }) => world.ledger.of(id).attempts[0]?.program === joined))
      world.ledger.broken.push(`${joined} has got none of ${runs.length} new runs`)
    world.stop(1)
    await feed(4000)
  }

  async #start({ workflow, number }: Plan, id: string): Promise<Address> {
    const { client, workflows, ledger } = this.#world
    await client.workflow(workflows[workflow]).start({ plan: number }, { id })
    ledger.trace.record(`${id} has started with plan ${number}`)
    ledger.of(id).exists = true
    return { workflow, id }
  }

  async #act(run: Address, act: string): Promise<void> {
    const { ledger, queue } = this.#world
    const [handle, notes] = [this.#world.handleOf(run), ledger.of(run.id)]
    const value = `${act}-${++this.#count}`
    ledger.trace.record(`${run.id} is sent ${value}`)
    if (act === 'cancel' || act === 'kill') {
      if (await handle[act]()) notes.orders.add(act)
      return
    }
    const isUpdate = act === 'good' || act === 'bad'
    const message: Message = { name: isUpdate ? 'add' : act, sentAt: queue.wallTime(), isRefused: act === 'bad' }
    notes.messages.set(value, message)
    try {
      const answer = await (isUpdate ? handle.update('add', value) : handle.signal(act, value))
      message.confirmedAt = queue.wallTime()
      ledger.trace.record(`${run.id} confirms ${value}`)
      if (isUpdate && (await handle.query('has', answer).catch(codeOf)) === false)
        ledger.broken.push(`${run.id}: a query does not see ${value}`)
    } catch (error) {
      message.isRefused ||= REFUSALS.has(codeOf(error))
      ledger.trace.record(`${run.id} answers ${value} with ${codeOf(error)}`)
    }
  }

  async #fork(origin: Address): Promise<Address[]> {
    const { ledger, queue } = this.#world
    const handle = this.#world.handleOf(origin)
    const events = await handle.history()
    const steps = events.flatMap(({ kind, name = '' }) => (kind === 'step' && name.startsWith('step') ? name : []))
    if (steps.length === 0) return []
    const [from, id] = [pick(this.#random, steps), `fork-${++this.#count}`]
    const isDone = ({ name, count }: RunEvent): boolean =>
      events.some((event) => event.type === 'done' && event.name === name && event.count === count)
    const end = events.findIndex(({ name }) => name === from)
    const spawns = events.slice(0, end).filter((event) => event.type === 'spawn' && isDone(event))
    ledger.of(id).fork = { at: queue.wallTime(), children: spawns.map(({ value }) => (value as Address).id) }
    ledger.trace.record(`${origin.id} is forked from ${from} as ${id}`)
    try {
      await handle.fork({ from, id })
      ledger.of(id).exists = true
    } catch (error) {
      if (!['INVALID_ARGUMENT', 'OUTCOME_UNKNOWN'].includes(codeOf(error))) throw error
    }
    const fork = { ...origin, id }
    return (await this.#world.handleOf(fork).status()) === undefined ? [] : [fork]
  }
}
