/**
 * Makes the same random calls on the memory driver and on the engine, both in virtual time, and compares the answers.
 * The engine is restarted in between. The memory driver is the specification, so every difference is a bug in one of
 * them.
 */

import { createTroupe } from '../../../src/api/runtime/open-troupe.ts'
import { required } from '../../../src/base/assert.ts'
import { planCron } from '../../../src/base/calendar/cron.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import { VALUE_LIMIT_BYTES } from '../../../src/base/limit.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis, WallMillis } from '../../../src/base/time.ts'
import type { FacetDriver } from '../../../src/contract/contract.ts'
import { MACHINE_LIMITS } from '../../../src/native/engine/machine/table/limits.ts'
import { memoryDriver } from '../../../src/testing/memory/memory.ts'
import { describeFailure } from '../../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { Computer } from '../../../src/testing/simulation/world/computer.ts'
import { EPOCH } from '../../../src/testing/simulation/world/event-queue.ts'
import { drawScenario, QUIET } from '../../../src/testing/simulation/world/scenario.ts'
import { Actor, type ActorParts, Consumers, Habits, Memories } from '../mixed/actor.ts'
import { KindCalls } from '../mixed/kind-calls.ts'
import { fieldsOf, show } from '../mixed/show.ts'
import { EVERYTHING } from '../mixed/things.ts'
import { act } from '../mixed/troupe-calls.ts'

/** A list of calls. Each number is the seed from which a call is drawn. */
export interface DifferingProgram {
  readonly seed: number
  readonly calls: readonly number[]
  /** Whether the engine never crashes. */
  readonly isCalm?: boolean
}

/** The first different answers, with all calls until then. */
export interface Difference {
  readonly program: DifferingProgram
  /** The calls and answers with the difference, one line for each call. */
  readonly lines: readonly string[]
  readonly memory: string
  readonly engine: string
  /** The calls that depended on something which a crashed leader had only in its memory. */
  readonly forgotten?: Forgetting['calls']
}

interface Timing {
  /** The length of a slot, which is a group of calls with enough time after them for everything that is due. */
  readonly slotMs: Millis
  /** The time between two calls; see `workload/mixed/choice.ts`. */
  readonly callEveryMs: Millis
  /**
   * The time from the first call of a slot (a group of calls) to the crash of nodes, if the slot has one. No call of the
   * slot is still waiting by then. The next slot begins at least three seconds later, when the queue workers have
   * connected again.
   */
  readonly crashMs: Millis
  /**
   * The pause after each message of a burst of duplicates. Without it, a quick handler races with the duplicate of its
   * message, and either may win.
   */
  readonly burstPauseMs: Millis
  /** How much longer workers run. Otherwise the same retry could race with a worker's end in each timing. */
  readonly overtimeMs: Millis
}

const CALLS_IN_SLOT = 4
/** When the first call starts. Calls start half a second after each 10 s, because schedules fire at full minutes. */
const FIRST_MS: Millis = 10_500
/**
 * When calls and crashes happen in a slot, which is a group of calls. The duration of a call varies: the engine answers
 * some milliseconds later than the memory driver, and seconds later after a crash. So a worker may end, or a message
 * expire, just before a delivery on one side and just after it on the other. A difference counts only if it appears
 * with each of these timings.
 */
const TIMINGS: readonly Timing[] = [
  { slotMs: 10_000, callEveryMs: 750, crashMs: 6740, burstPauseMs: 0, overtimeMs: 0 },
  { slotMs: 10_000, callEveryMs: 250, crashMs: 5740, burstPauseMs: 0, overtimeMs: 0 },
  { slotMs: 20_000, callEveryMs: 750, crashMs: 6240, burstPauseMs: 20, overtimeMs: 125 },
  // A program can have both races: that of a burst in the first two timings, and that of a worker's end in the third.
  { slotMs: 20_000, callEveryMs: 750, crashMs: 6240, burstPauseMs: 20, overtimeMs: 500 },
]
/** The share of slots (groups of calls) with a crash. */
const CRASHES = 0.15

/** Each seed that this number divides makes only calls on maps, of every kind. */
const MAPS_EVERY = 9

/** The sizes of payloads and their pieces, as in production. */
const SIZES = { whole: VALUE_LIMIT_BYTES, piece: 120 * 1024 } as const

export function drawProgram(seed: number, calls: number): DifferingProgram {
  const random = new SeededRandom(seed)
  return { seed, calls: Array.from({ length: calls }, () => random.below(2 ** 32)) }
}

/**
 * Runs a program on both drivers, up to the first difference. A difference that appears only with a certain timing, or
 * only while two consumers of a queue compete, does not count. If the difference follows something that a crashed
 * leader may forget, the whole program runs again in two ways, and neither may differ: without its crashes, and with
 * its crashes but without the calls that have noticed the loss.
 *
 * @param seen called with the cluster after each run
 */
export async function compare(
  program: DifferingProgram,
  seen: (cluster: SimulatedCluster) => void = () => {},
): Promise<Difference | undefined> {
  const found = await runEachTiming(program, seen)
  if (found?.forgotten === undefined) return found
  const calm = await compare({ ...program, isCalm: true }, seen)
  return calm ?? compare({ ...program, calls: program.calls.toSpliced(...found.forgotten) }, seen)
}

async function runEachTiming(
  program: DifferingProgram,
  seen: (cluster: SimulatedCluster) => void,
): Promise<Difference | undefined> {
  let longest: Difference | undefined
  let mayCompete = true
  for (const timing of TIMINGS) {
    let consumers = [new Consumers(mayCompete), new Consumers(mayCompete)] as const
    let found = await run(program, { timing, consumers }, seen)
    if (found !== undefined && consumers.some(({ haveCompeted }) => haveCompeted)) {
      mayCompete = false
      consumers = [new Consumers(false), new Consumers(false)]
      found = await run(program, { timing, consumers }, seen)
    }
    if (found === undefined) return undefined
    if (found.program.calls.length > (longest?.program.calls.length ?? -1)) longest = found
  }
  return longest
}

interface Conditions {
  readonly timing: Timing
  readonly consumers: readonly [Consumers, Consumers]
}

async function run(
  program: DifferingProgram,
  { timing, consumers }: Conditions,
  seen: (cluster: SimulatedCluster) => void,
): Promise<Difference | undefined> {
  const random = new SeededRandom(program.seed)
  const nodes = random.below(4) === 0 ? 3 : 1
  const drawn = drawScenario(program.seed, { nodes, shards: 1, faults: [] }, random.fork())
  const limits = { ...MACHINE_LIMITS, readyQueues: 1 }
  const cluster = new SimulatedCluster({ ...drawn, network: QUIET, syncMs: [0.1, 0.2], limits })
  cluster.start()
  const drivers: readonly [DriverOf, DriverOf] = [
    // `remember` takes a lock only on a driver with this name.
    (ports) => ({ ...memoryDriver({ shards: 1 }, { ...ports, planCron }), name: 'native' }),
    (ports) => cluster.connect(ports.clock, cluster.nodes, SIZES),
  ]
  const { burstPauseMs, overtimeMs } = timing
  const memory = new Side(cluster, 'memory', drivers[0], { consumers: consumers[0], burstPauseMs, overtimeMs })
  const engine = new Side(cluster, 'engine', drivers[1], { consumers: consumers[1], burstPauseMs, overtimeMs })
  const lines: string[] = []
  const news = new News()
  const forgetting = new Forgetting()
  let made = 0
  try {
    for (const [at, slot] of slotsOf(program).entries()) {
      const { calls, crashes } = slot
      const from = FIRST_MS + at * timing.slotMs
      for (const side of [memory, engine]) side.at(from, calls, timing.callEveryMs)
      made += calls.length
      if (crashes) {
        crash(cluster, from + timing.crashMs)
        forgetting.hasCrashed = true
        // Forget the cursors of older changes: after a change of leader, a watch from such a cursor may end with
        // `COMPACTED`.
        for (const side of [memory, engine]) side.forgetChanges(from + timing.crashMs)
      }
      await cluster.run(from + timing.slotMs - 1)
      const [expected, found] = [memory.take(), engine.take()]
      lines.push(...expected.texts, ...(crashes ? ['a crash'] : []))
      if (cluster.failure !== undefined) found.answers.push(`the engine failed: ${describeFailure(cluster.failure)}`)
      forgetting.note(slot, made, expected.news, found.news)
      const late = news.compare(expected.news, found.news)
      const difference = differenceOf([...expected.answers, ...late.memory], [...found.answers, ...late.engine])
      if (difference === undefined) continue
      const forgotten = cluster.failure === undefined ? forgetting.calls : undefined
      return { program: { ...program, calls: program.calls.slice(0, made) }, lines, ...difference, forgotten }
    }
    return undefined
  } finally {
    cluster.close()
    seen(cluster)
  }
}

/** Shortens a program that shows a difference: removes calls while a difference remains. */
export async function shrink(found: Difference): Promise<Difference> {
  let best = found
  for (let size = Math.ceil(found.program.calls.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = best.program.calls.length - size; at >= 0; at -= size) {
      if (at >= best.program.calls.length) continue
      const calls = best.program.calls.toSpliced(at, size)
      const smaller = await compare({ ...best.program, calls })
      if (smaller !== undefined) best = smaller
    }
  }
  return best
}

export function describeDifference({ program, lines, memory, engine }: Difference): string {
  return [
    `seed ${program.seed}, calls ${program.calls.join(',')}${program.isCalm ? ', without crashes' : ''}`,
    ...lines.map((line, at) => `  ${String(at + 1).padStart(2)}  ${line}`),
    `  memory driver: ${memory}`,
    `  engine:        ${engine}`,
  ].join('\n')
}

interface Slot {
  readonly calls: readonly number[]
  readonly crashes: boolean
}

/**
 * Groups calls into slots. Each call's number decides whether it begins a new slot, so that removing a call changes few
 * other slots. The last slot has no calls: it reads what is left.
 */
function slotsOf({ calls, isCalm = false }: DifferingProgram): readonly Slot[] {
  const slots: number[][] = []
  for (const call of calls) {
    const last = slots.at(-1)
    if (last === undefined || last.length === CALLS_IN_SLOT || call % 4 === 0) slots.push([call])
    else last.push(call)
  }
  const crashes = (slot: readonly number[]): boolean => !isCalm && required(slot[0], 'a call') % 1000 < CRASHES * 1000
  return [...slots.map((slot) => ({ calls: slot, crashes: crashes(slot) })), { calls: [], crashes: false }]
}

/**
 * Crashes the node that leads, and restarts it later. The node leads again almost six seconds after its restart, when
 * the calls of the next slot have ended. Crashes all nodes if there is no leader, or only one node.
 */
function crash(cluster: SimulatedCluster, at: Millis): void {
  const { queue } = cluster
  queue.at(at, () => {
    const leader = cluster.leader()
    const isServed = leader !== undefined && cluster.nodes.length > 1
    const victims: readonly NodeId[] = isServed ? [leader] : cluster.nodes
    for (const node of victims) cluster.crash(node)
    queue.at(at + (isServed ? 2500 : 100), () => {
      for (const node of victims) cluster.restart(node)
    })
  })
}

function differenceOf(
  expected: readonly string[],
  found: readonly string[],
): Pick<Difference, 'memory' | 'engine'> | undefined {
  const lacking = without(expected, found)
  const added = without(found, expected)
  if (lacking.length + added.length === 0) return undefined
  const listed = (ends: readonly string[]): string => (ends.length === 0 ? 'nothing' : ends.slice(0, 4).join('; '))
  return { memory: listed(lacking), engine: listed(added) }
}

/**
 * Notices the two things that only a leader's memory has, so that the memory driver cannot predict them after a crash:
 * the key whose turn it is in a queue, and the older changes that a new watch may need.
 */
class Forgetting {
  /** The calls of the first slot in which the drivers have differed in such a way: the index of the first, and their number. */
  calls: readonly [at: number, count: number] | undefined
  hasCrashed = false
  /** The keys of the messages that each driver has delivered, and the other one has not matched yet. */
  readonly #keys: readonly [string[], string[]] = [[], []]
  #latest: Forgetting['calls']
  /** The calls and the news of the last slot, if it had a crash. */
  #crashed: (Late & Pick<Forgetting, 'calls'>) | undefined

  /** @param made how many calls there were up to the end of this slot */
  note({ calls, crashes }: Slot, made: number, memory: readonly string[], engine: readonly string[]): void {
    const crashed = this.#crashed
    // The next leader delivers prefetched messages again, and may begin with another key.
    if (crashed !== undefined && areSwapped([...crashed.memory, ...memory], [...crashed.engine, ...engine]))
      this.calls ??= crashed.calls
    if (calls.length > 0) this.#latest = [made - calls.length, calls.length]
    this.#crashed = crashes ? { calls: this.#latest, memory, engine } : undefined
    const keysOf = (news: readonly string[]): string[] =>
      news.flatMap((text) => /^received .*? key: (.*?), value: /.exec(text)?.[1] ?? [])
    const [expected, found] = this.#keys
    expected.push(...keysOf(memory))
    found.push(...keysOf(engine))
    let differs = without(engine, memory).includes('a watch ends COMPACTED')
    while (expected.length > 0 && found.length > 0) if (expected.shift() !== found.shift()) differs = true
    if (differs && this.hasCrashed) this.calls ??= this.#latest
  }
}

/** Whether the first messages in which the handlers of the drivers differ have only changed places. */
function areSwapped(...news: readonly [readonly string[], readonly string[]]): boolean {
  const [one = [], other = []] = news.map((texts) => texts.filter((text) => text.startsWith('a handler gets')))
  const at = one.findIndex((text, turn) => text !== other[turn])
  return at >= 0 && one.includes(other[at] ?? '', at) && other.includes(one[at] ?? '', at)
}

/**
 * Returns the texts of one list that another one lacks. Their order does not matter, because concurrent calls end in
 * any order.
 */
function without(all: readonly string[], others: readonly string[]): readonly string[] {
  const left = [...others]
  return all.filter((one) => {
    const at = left.indexOf(one)
    if (at >= 0) left.splice(at, 1)
    return at < 0
  })
}

interface Late {
  readonly memory: readonly string[]
  readonly engine: readonly string[]
}

/**
 * Compares events that come without a call, such as messages for a handler. Events may come later from a new leader
 * than from the memory driver, so they must come on both sides within two groups of calls.
 */
class News {
  #memory: readonly string[] = []
  #engine: readonly string[] = []

  /**
   * Returns for each driver its events of the previous slot (a group of calls) that the other driver had neither then
   * nor in this slot.
   */
  compare(memory: readonly string[], engine: readonly string[]): Late {
    const [memoryOnly, engineOnly] = [without(memory, engine), without(engine, memory)]
    const late = { memory: without(this.#memory, engineOnly), engine: without(this.#engine, memoryOnly) }
    const before = [this.#memory, this.#engine] as const
    this.#memory = without(memoryOnly, before[1])
    this.#engine = without(engineOnly, before[0])
    return late
  }
}

interface Ports {
  readonly clock: Computer
  readonly scheduler: Computer
}

type DriverOf = (ports: Ports) => FacetDriver

/** One of the two drivers with its program, on a computer of its own. */
class Side {
  readonly #computer: Computer
  readonly #actor: Actor
  readonly #normalizer = new Normalizer()
  readonly #kinds: KindCalls | undefined
  #texts: string[] = []
  #answers: string[] = []
  #news: string[] = []
  #made = 0

  constructor(
    { queue, scenario: { seed } }: SimulatedCluster,
    name: string,
    driverOf: DriverOf,
    given: Pick<ActorParts, 'consumers' | 'burstPauseMs' | 'overtimeMs'>,
  ) {
    const computer = new Computer(queue, name)
    computer.hasPromises = true
    this.#computer = computer
    const ports = { clock: computer, scheduler: computer }
    const random = new SeededRandom(1)
    const troupe = createTroupe({ driver: driverOf(ports), ...ports, random })
    const parts = {
      troupe,
      memories: new Memories(),
      ...given,
      habits: new Habits(seed),
      now: () => computer.now(),
      sleep: (duration: Millis) => new Promise<void>((done) => void computer.at(computer.now() + duration, done)),
      ending: new AbortController().signal,
      note: (text: string, value?: unknown) => this.#note(text, value),
      // Name the driver in the text, so that the text differs from every answer of the other driver.
      broken: (text: string) => void this.#answers.push(`the ${name} driver breaks a promise: ${text}`),
    }
    this.#actor = new Actor(parts, random)
    this.#kinds = seed % MAPS_EVERY === 0 ? new KindCalls() : undefined
  }

  /** Makes these calls, one every `everyMs`. Without calls, reads everything that is left instead. */
  at(time: Millis, calls: readonly number[], everyMs: Millis): void {
    if (calls.length === 0)
      this.#computer.atTrue(
        time,
        () =>
          void contentsOf(this.#actor, (what, found) => this.#answers.push(`${what} ${this.#normalizer.news(found)}`)),
      )
    for (const [at, call] of calls.entries()) {
      this.#computer.atTrue(time + at * everyMs, () => void this.#call(new SeededRandom(call)))
    }
  }

  forgetChanges(time: Millis): void {
    this.#computer.atTrue(time, () => {
      this.#actor.memories.cursors.length = 0
      this.#actor.memories.revisions.length = 0
    })
  }

  /** Returns all calls and answers since `take` was called last. */
  take(): { readonly texts: readonly string[]; readonly answers: string[]; readonly news: readonly string[] } {
    const taken = { texts: this.#texts, answers: this.#answers, news: this.#news }
    this.#texts = []
    this.#answers = []
    this.#news = []
    return taken
  }

  async #call(random: SeededRandom): Promise<void> {
    const number = ++this.#made
    let end: unknown
    try {
      const actor = this.#actor.drawing(random)
      end = await (this.#kinds === undefined ? act(actor) : this.#kinds.act(actor))
    } catch (error) {
      end = error
    }
    this.#answers.push(this.#normalizer.answer(end, number))
  }

  #note(text: string, value: unknown): void {
    if (value === undefined) this.#texts.push(this.#normalizer.text(text))
    else this.#news.push(`${text} ${this.#normalizer.news(value)}`)
  }
}

/** Records the contents of all maps, queues and topics, all schedules and all locks. */
async function contentsOf(actor: Actor, tell: (what: string, found: unknown) => void): Promise<void> {
  const { troupe, timeLimit } = actor
  const { maps, queues, topics } = EVERYTHING
  const look = async (what: string, read: () => Promise<unknown>): Promise<void> => {
    tell(what, await read().catch((error: unknown) => error))
  }
  await look('schedules', () => troupe.schedules.list(timeLimit))
  await look('locks', () => troupe.cluster.locks(timeLimit))
  for (const map of maps) await look(map.name, () => actor.all(troupe.map(map).scan()))
  for (const definition of queues) {
    const queue = troupe.queue(definition)
    await look(queue.name, () => queue.stats(timeLimit))
    for (const state of ['waiting', 'delayed', 'dead'] as const) {
      await look(`${queue.name}, ${state}`, () => actor.all(queue.peek({ state })))
    }
  }
  for (const definition of topics) {
    const topic = troupe.topic(definition)
    await look(`${topic.name}, groups`, () => topic.groups(timeLimit))
    await look(`${topic.name}, partitions`, () => topic.partitions(timeLimit))
  }
}

/** The names of fields that a driver chooses freely. Equal values get equal names. */
const CHOSEN: ReadonlySet<string> = new Set(['id', 'revision', 'token', 'cursor'])
/** The names of fields whose values no driver promises, or that depend on the duration of a call. */
const IGNORED: ReadonlySet<string> = new Set([
  'receipt',
  'stack',
  'lastPollMs',
  'oldestUnsettledMs',
  'lagMs',
  'ms',
  'diedAt',
  'startedAt',
  'member',
  'troupe-parent',
  'troupe-large',
])
const TIMES: ReadonlySet<string> = new Set(['dueAt', 'nextAt', 'time', 'missedTimes', 'until', 'at', 'from'])
/** Lists in any order. */
const UNORDERED: ReadonlySet<string> = new Set(['consumers'])
const DURATIONS: ReadonlySet<string> = new Set(['oldestWaitingMs'])
/** The fields that say how long it takes until something ends. */
const REMAINING: ReadonlySet<string> = new Set(['ttl', 'retryAfter', 'resetAfter'])

/**
 * Makes the answers of two drivers comparable: replaces values that a driver chooses freely, such as ids, by numbers.
 */
class Normalizer {
  readonly #chosen = new Map<string, string>()
  /** How many values that the driver chose were replaced by names in the current answer. */
  #named = 0

  /**
   * Formats the answer to a call, with names in the place of values that the driver chose. The names are numbered
   * within the call, because concurrent calls end in any order.
   */
  answer(value: unknown, call: number): string {
    this.#named = 0
    return show(this.#plain(value, '', call), Number.POSITIVE_INFINITY)
  }

  /**
   * Formats a result of background work, without the values that a driver has chosen. These cannot be numbered, because
   * such results arrive in any order.
   */
  news(value: unknown): string {
    return show(this.#plain(value, '', undefined), Number.POSITIVE_INFINITY)
  }

  /** Replaces ids and other values that a driver chose earlier by the names that `answer` gave them. */
  text(text: string): string {
    let named = text
    for (const [key, name] of this.#chosen) {
      const value = key.slice(key.indexOf(' ') + 1)
      if (value.length > 2) named = named.replaceAll(value, name)
    }
    return named
  }

  #plain(value: unknown, name: string, call: number | undefined): unknown {
    if (CHOSEN.has(name)) return call === undefined ? undefined : this.#nameOf(name, value, call)
    if (name === 'lastFiring' || name === 'troupe-firing') return this.#firing(String(value))
    // Rounds a time to periods of ten seconds, because a crash may delay the handler that sends a message. Each period
    // begins just before a crash can happen.
    if (typeof value === 'number' && (name === 'sentAt' || name === 'newest'))
      return `ten seconds ${Math.floor((value - EPOCH + 3800) / 10_000)}`
    if (typeof value === 'number' && TIMES.has(name)) return `second ${secondOf(value)}`
    if (typeof value === 'number' && DURATIONS.has(name))
      return `${Math.floor((value + 1060) / 5000)} times five seconds`
    if (typeof value === 'number' && REMAINING.has(name)) return `${Math.ceil(value / 1000)} seconds`
    if (typeof value !== 'object' || value === null || value instanceof Error) return value
    if (Array.isArray(value)) {
      const items = value.map((item) => this.#plain(item, name, call))
      return UNORDERED.has(name) ? items.map((item) => show(item)).sort() : items
    }
    if (Object.getPrototypeOf(value) !== Object.prototype) return value
    // Ignore the time of the next attempt: restarts of the engine delay the end of a failed attempt, and so the next
    // one.
    const hasFailed = ('attempts' in value && value.attempts !== 0) || 'firstError' in value
    // The message of an error may contain ids, so it is ignored if the error has a code.
    const isIgnored = (field: string): boolean =>
      IGNORED.has(field) || (hasFailed && field === 'dueAt') || (field === 'message' && 'code' in value)
    const fields = fieldsOf(value).filter(([field]) => !isIgnored(field))
    const sorted = fields.toSorted(([a], [b]) => (a < b ? -1 : 1))
    return Object.fromEntries(sorted.map(([field, item]) => [field, this.#plain(item, field, call)]))
  }

  /** Rounds the time in the name of a firing to seconds, because it may depend on the time of a call. */
  #firing(text: string): string {
    const at = text.lastIndexOf('@')
    return at < 0 ? text : `${text.slice(0, at)}@${secondOf(Number(text.slice(at + 1)) / 1000)}`
  }

  #nameOf(kind: string, value: unknown, call: number): string {
    const key = `${kind} ${String(value)}`
    const name = this.#chosen.get(key) ?? `${kind}${call}.${++this.#named}`
    this.#chosen.set(key, name)
    return name
  }
}

/**
 * Returns the second in which a time lies. Seconds begin at moments when nothing is due; see
 * `workload/mixed/choice.ts`.
 */
function secondOf(time: WallMillis): number {
  return Math.floor((time - EPOCH) / 1000 + 0.3)
}
