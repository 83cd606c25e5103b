/**
 * Measures the queues and consumer groups of an engine other than Troupe's own. Each program sees the whole engine, so
 * all programs report the same figures.
 */

import { required } from '../../base/assert.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type {
  CallOptions,
  FacetDriver,
  GroupLag,
  GroupOffsets,
  NamedQueueStats,
  QueueAdmin,
  QueueLength,
  TopicAdmin,
} from '../../contract/contract.ts'
import { recordsBehind } from '../../contract/convention/topic.ts'
import { queueRoutesOf } from '../../contract/middleware/combined.ts'
import type { AcceptedDrivers } from '../../contract/middleware/drivers.ts'
import { waitAtMost } from '../data/waiting.ts'

/** The figures of one kind of data. */
export interface Figures<Item> {
  readonly items: readonly Item[]
  /** How many queues or topics are missing: they are beyond the limit, or the engine has not told their figures. */
  readonly unmeasured: number
  /** Whether one of several engines has not answered. */
  readonly isPartial?: boolean
}

export type QueueFigures = QueueLength & Partial<NamedQueueStats>

/** A kind is absent if the engine cannot measure it, and undefined if the engine has not answered. */
export interface EngineFigures {
  readonly queue?: Figures<QueueFigures> | undefined
  readonly topic?: Figures<GroupLag> | undefined
}

/** The most queues of an engine that counts them all at once. The fullest ones are measured. */
const MOST_QUEUES = 1_000
/** The most queues, and the most topics, for which the engine is asked one by one. */
const MOST_ASKED = 200
const AT_ONCE = 4
/** How long a measurement may take. */
const LIMIT_MS: Millis = 10_000
/** How long a measurement is used again, as a multiple of the time that it took. */
const REST = 10
const OLDEST_MS: Millis = 300_000

export class EngineMeasures {
  /** Each engine is measured apart, so that an outbox is visible while its broker is away. */
  readonly #queues: readonly ThrottledMeasure<Figures<QueueFigures>>[]
  readonly #groups: ThrottledMeasure<Figures<GroupLag>> | undefined

  constructor(drivers: AcceptedDrivers, ports: TimePorts) {
    const [routes, topicAdmin] = [queueRoutesOf(drivers), drivers.topics?.topicAdmin]
    this.#queues = routes.engines.flatMap((engine) => {
      const measure = queueMeasurer(engine)
      if (measure === undefined) return []
      return new ThrottledMeasure(ports, async (call) => {
        const { items, unmeasured } = await measure(call)
        // An engine may still have the copy of a queue that has moved.
        return { items: items.filter(({ name }) => routes.find(name) === engine), unmeasured }
      })
    })
    const rotation = new Rotation<GroupLag>(({ topic, records }) => [topic, records])
    this.#groups = topicAdmin && new ThrottledMeasure(ports, (call) => measureGroups(topicAdmin, rotation, call))
  }

  /** Never rejects. After `timeout`, it returns the figures of the measurement before. */
  async figures(timeout: Millis): Promise<EngineFigures> {
    const ofQueues = Promise.all(this.#queues.map((engine) => engine.read(timeout)))
    const [queues, topic] = await Promise.all([ofQueues, this.#groups?.read(timeout)])
    return { ...(queues.length > 0 && { queue: merged(queues) }), ...(this.#groups && { topic }) }
  }
}

function merged<Item>(answers: readonly (Figures<Item> | undefined)[]): Figures<Item> | undefined {
  const given = answers.filter((answer) => answer !== undefined)
  if (given.length === 0) return undefined
  const unmeasured = given.reduce((sum, answer) => sum + answer.unmeasured, 0)
  return { items: given.flatMap(({ items }) => items), unmeasured, isPartial: given.length < answers.length }
}

/** Returns the options of a call that must end together with its measurement. */
type NextCall = () => CallOptions

function queueMeasurer(driver: FacetDriver): ((call: NextCall) => Promise<Figures<QueueFigures>>) | undefined {
  const [admin, lengths] = [driver.queueAdmin, driver.queueLengths?.bind(driver)]
  const rotation = new Rotation<NamedQueueStats>((queue) => [queue.name, lengthOf(queue)])
  if (admin !== undefined) return (call) => measureQueues(admin, rotation, call)
  return lengths && (async (call) => ({ items: await lengths(call()), unmeasured: 0 }))
}

async function measureQueues(
  admin: QueueAdmin,
  rotation: Rotation<NamedQueueStats>,
  call: NextCall,
): Promise<Figures<NamedQueueStats>> {
  if (admin.overview === undefined) {
    return rotation.ask(await admin.queues(call()), async ({ name }) => [
      { name, ...(await admin.stats(name, call())) },
    ])
  }
  const all = await admin.overview(call())
  const items = all.toSorted((one, other) => lengthOf(other) - lengthOf(one)).slice(0, MOST_QUEUES)
  return { items, unmeasured: all.length - items.length }
}

async function measureGroups(
  admin: TopicAdmin,
  rotation: Rotation<GroupLag>,
  call: NextCall,
): Promise<Figures<GroupLag>> {
  return rotation.ask(await admin.topics(call()), async ({ name }) =>
    (await admin.groups(name, call())).map((group) => lagOf(name, group)),
  )
}

function lengthOf({ waiting, delayed, leased, dead }: NamedQueueStats): number {
  return waiting + delayed + leased + dead
}

/** Of too many queues or topics, keeps asking for the 100 with the largest backlogs. The others take turns. */
class Rotation<Item> {
  readonly #backlogOf: (item: Item) => readonly [name: string, backlog: number]
  #largest: ReadonlySet<string> = new Set()
  #next = 0

  constructor(backlogOf: (item: Item) => readonly [name: string, backlog: number]) {
    this.#backlogOf = backlogOf
  }

  async ask<Named extends { readonly name: string }>(
    all: readonly Named[],
    ask: (named: Named) => Promise<readonly Item[]>,
  ): Promise<Figures<Item>> {
    if (all.length <= MOST_ASKED) return askEach(all, ask)
    const kept = all.filter(({ name }) => this.#largest.has(name))
    const others = [...all.slice(this.#next), ...all.slice(0, this.#next)].filter(
      ({ name }) => !this.#largest.has(name),
    )
    const ordered = [...kept, ...others]
    this.#next = all.indexOf(required(ordered[MOST_ASKED], 'a further queue or topic'))
    const figures = await askEach(ordered, ask)
    const backlogs = figures.items.map(this.#backlogOf).filter(([, backlog]) => backlog > 0)
    const names = new Set(backlogs.sort(([, one], [, other]) => other - one).map(([name]) => name))
    this.#largest = new Set([...names].slice(0, MOST_ASKED / 2))
    return figures
  }
}

export function lagOf(topic: string, { group, partitions }: GroupOffsets): GroupLag {
  const records = partitions.reduce((sum, partition) => sum + recordsBehind(partition), 0)
  return { topic, group, records, ms: Math.max(0, ...partitions.map(({ lagMs }) => lagMs)) }
}

/** Asks for the first 200 queues or topics, a few at a time. One that fails does not hide the others. */
export async function askEach<Named, Item>(
  all: readonly Named[],
  ask: (named: Named) => Promise<readonly Item[]>,
): Promise<Figures<Item>> {
  const answers: (readonly Item[] | undefined)[] = []
  const waiting = all.slice(0, MOST_ASKED).entries()
  const work = async (): Promise<void> => {
    for (const [at, named] of waiting) answers[at] = await ask(named).catch(() => undefined)
  }
  await Promise.all(Array.from({ length: AT_ONCE }, work))
  const given = answers.filter((answer) => answer !== undefined)
  return { items: given.flat(), unmeasured: all.length - given.length }
}

/** Measures only when somebody asks, never twice at once, and during at most a tenth of the time. */
class ThrottledMeasure<Value> {
  readonly #ports: TimePorts
  readonly #measure: (call: NextCall) => Promise<Value>
  #known: Value | undefined
  #knownAt: Millis = 0
  #nextAt: Millis = Number.NEGATIVE_INFINITY
  #running: Promise<void> | undefined

  constructor(ports: TimePorts, measure: (call: NextCall) => Promise<Value>) {
    this.#ports = ports
    this.#measure = measure
  }

  async read(timeout: Millis): Promise<Value | undefined> {
    const { clock } = this.#ports
    if (clock.now() >= this.#nextAt) this.#running ??= this.#run()
    if (this.#running !== undefined) await waitAtMost(this.#ports, timeout, this.#running)
    return clock.now() - this.#knownAt < OLDEST_MS ? this.#known : undefined
  }

  async #run(): Promise<void> {
    const { clock } = this.#ports
    const began = clock.now()
    const call = (): CallOptions => {
      const timeout = began + LIMIT_MS - clock.now()
      if (timeout < 1) throw new RangeError('the time of the measurement is over')
      return { timeout }
    }
    this.#known = await this.#measure(call).catch(() => undefined)
    this.#knownAt = clock.now()
    // Do not rest after an outage, so that the figures return together with the engine.
    this.#nextAt = this.#knownAt + (this.#known === undefined ? 0 : REST * (this.#knownAt - began))
    this.#running = undefined
  }
}
