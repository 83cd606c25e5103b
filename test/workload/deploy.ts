/**
 * The `deploy` workload: programs that run entities block their event loops, have slow handlers, and are replaced one by
 * one by releases with other handlers. None of that is a fault: unless the seed has faults too, callers must not notice.
 */

import { defineEntity } from '../../src/api/entity/definition/define.ts'
import type { EntitySelf } from '../../src/api/entity/definition/entity.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { pick } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { complete, fail, giveUp, History, type RegisterCall, type RegisterReply } from './check/history.ts'
import { checkLinearizable } from './check/linearizability.ts'
import { attempt, type Workload, type WorkloadPorts } from './workload.ts'

const HOSTS = 3
const QUICK_IDS = ['a', 'b', 'c', 'd']
/** Only these entities get calls of slow handlers. */
const SLOW_IDS = ['x', 'y', 'z']
const BETWEEN_CALLS_MS: Millis = 400
/** The longest time between two slow calls of a program, two of its pauses, or two of its releases. */
const BETWEEN_EVENTS_MS: Millis = 10_000
const LONGEST_WAIT_MS: Millis = 14_000
const LONGEST_PAUSE_MS: Millis = 12_000
/** The timeout of calls and drains in seeds without faults, which no slow handler and no pause reaches. */
const LONG_TIMEOUT_MS: Millis = 120_000
const SHORT_TIMEOUT_MS: Millis = 15_000

interface Register {
  value: string
  revision: number
}

interface Log {
  readonly history: History
  readonly check: Undisturbed
  readonly working: Set<string>
  readonly timeout: Millis
  /** The kinds of events that this seed has. */
  readonly has: Readonly<Record<'pauses' | 'waits' | 'renames', boolean>>
  /** The host that is being replaced. */
  deploying: string | undefined
  calls: number
}

export function deployWorkload({ scenario, random }: WorkloadPorts): Workload {
  const isCalm = scenario.faults.length === 0 && scenario.limits === undefined
  const log: Log = {
    history: new History(),
    check: new Undisturbed(),
    working: new Set(),
    timeout: isCalm ? LONG_TIMEOUT_MS : SHORT_TIMEOUT_MS,
    has: { pauses: random.next() < 0.6, waits: random.next() < 0.7, renames: random.next() < 0.6 },
    deploying: undefined,
    calls: 0,
  }
  return {
    programs: Array.from({ length: HOSTS }, (_, at) => host(`host-${at}`, log)),
    needsAll: true,
    isDone: () => log.working.size === 0,
    judge: () => {
      const result = checkLinearizable(log.history.operations)
      const wrong = result.verdict === 'linearizable' ? [] : [`entity ${result.key} is ${result.verdict}`]
      return isCalm ? [...wrong, ...log.check.judge()] : wrong
    },
    history: log.history.operations,
  }
}

function host(name: string, log: Log): Program {
  let release = 0
  return {
    name,
    async run(first, context) {
      log.working.add(name)
      // The founding of the cluster is no part of a call's time.
      await attempt(first.cluster.maps({ timeout: log.timeout }))
      for (;;) {
        if (log.deploying === name) log.deploying = undefined
        const troupe = await new Release(log, context, release).serve(name)
        if (context.closing.aborted) break
        await troupe.drain({ timeout: log.timeout })
        release++
      }
      log.working.delete(name)
    },
  }
}

/** One release of the application on one host, which runs the entities and calls them. */
class Release {
  readonly #log: Log
  readonly #context: ProgramContext
  /** The handler that only this release has. */
  readonly #own: string
  readonly #definition: ReturnType<typeof defineRegister>
  readonly #troupe: Troupe
  #isOver = false

  constructor(log: Log, context: ProgramContext, release: number) {
    this.#log = log
    this.#context = context
    this.#own = log.has.renames ? `write${release}` : 'write'
    this.#definition = defineRegister(log.check, context, this.#own)
    this.#troupe = context.open([this.#definition])
  }

  /** Makes calls until the faults are over, or until it is the turn of this host to be replaced. */
  async serve(name: string): Promise<Troupe> {
    const log = this.#log
    const { random, closing, sleep } = this.#context
    const loops = [
      this.#repeat(BETWEEN_CALLS_MS, () => this.#call(pick(random, QUICK_IDS), pick(random, ['read', 'write']))),
      this.#repeat(4 * BETWEEN_CALLS_MS, () => this.#call(pick(random, QUICK_IDS), this.#own)),
      this.#repeat(BETWEEN_EVENTS_MS, () => this.#disturb()),
    ]
    do await sleep(random.next() * BETWEEN_EVENTS_MS)
    while (log.deploying !== undefined && !closing.aborted)
    log.deploying = name
    this.#isOver = true
    await Promise.all(loops)
    return this.#troupe
  }

  async #repeat(longestMs: Millis, act: () => Promise<void>): Promise<void> {
    const { random, closing, sleep, now } = this.#context
    for (let due = now() + random.next() * longestMs; !this.#isOver && !closing.aborted;) {
      if (now() < due) await sleep(Math.min(BETWEEN_CALLS_MS, due - now() + 1))
      else {
        await act()
        due = now() + random.next() * longestMs
      }
    }
  }

  async #disturb(): Promise<void> {
    const { has, check } = this.#log
    const { random } = this.#context
    const kind = pick(random, [...(has.pauses ? ['pause', 'compute'] : []), ...(has.waits ? ['wait', 'look'] : []), ''])
    const duration = random.next() * (kind === 'pause' || kind === 'compute' ? LONGEST_PAUSE_MS : LONGEST_WAIT_MS)
    if (kind === 'pause') await check.block(this.#context, duration)
    else if (kind !== '') await this.#call(pick(random, SLOW_IDS), kind, duration)
  }

  async #call(id: string, handler: string, duration = 0): Promise<void> {
    const { history, check, timeout } = this.#log
    const { now } = this.#context
    const nanos = (): number => Math.round(now() * 1e6)
    const client = ++this.#log.calls
    const value = `call ${client}`
    const isRead = handler === 'read' || handler === 'look'
    const call: RegisterCall = isRead ? { type: 'get' } : { type: 'set', value, expected: undefined }
    const operation = history.invoke(client, id, call, nanos())
    const entity = this.#troupe.entity(this.#definition, id).with({ timeout })
    const begun = now()
    const made = await attempt(required(entity[handler], 'a handler').call(entity, value, duration), 'VERSION_SKEW')
    if (made.outcome === 'ok') complete(operation, made.value, nanos())
    else if (made.outcome === 'failed') fail(operation, made.code, nanos())
    else giveUp(operation, made.code)
    const what = `${value} ('${handler}' of entity ${id})`
    if (made.outcome !== 'ok') check.failed(what, made.code)
    // A call of a handler that the owner lacks needs a handover, which waits for slow handlers.
    else if (handler === 'read' || handler === 'write') check.quickCall(what, begun, now())
  }
}

type Handler = (self: EntitySelf<Register>, value: string, duration: Millis) => Promise<RegisterReply>

function defineRegister(check: Undisturbed, context: ProgramContext, own: string) {
  const handler =
    (act: typeof write, delay?: (duration: Millis) => Promise<void>): Handler =>
    async (self, value, duration) => {
      await check.run({ call: value, entity: self.id, program: context.name }, async () => delay?.(duration))
      return act(self.state, value)
    }
  const handlers: Record<string, Handler> = {
    write: handler(write),
    [own]: handler(write),
    wait: handler(write, context.sleep),
    look: handler(read, context.sleep),
    compute: handler(write, (duration) => check.block(context, duration)),
  }
  return defineEntity('register', {
    state: (): Register => ({ value: '', revision: 0 }),
    handlers,
    queries: { read: ({ state }) => read(state) },
  })
}

function write(state: Register, value: string): RegisterReply {
  state.value = value
  return { type: 'written', revision: ++state.revision }
}

function read({ value, revision }: Readonly<Register>): RegisterReply {
  return revision === 0 ? { type: 'absent' } : { type: 'present', value, revision }
}

/** How long a quick call may take, with a handover of its shard on a slow network. */
const QUICK_MS: Millis = 5000

interface Run {
  readonly call: string
  readonly entity: string
  readonly program: string
}

interface Period {
  readonly from: Millis
  readonly until: Millis
}

/**
 * Checks the promises that entities give while no process dies and no link is cut: each call succeeds, no handler runs
 * twice, no entity changes its owner during a run, and quick calls wait for nothing but a blocked event loop.
 */
class Undisturbed {
  readonly #broken: string[] = []
  readonly #begun = new Set<string>()
  readonly #running = new Map<string, Run>()
  readonly #pauses: Period[] = []

  /** Notes a run of a handler, which lasts as long as `work`. */
  async run(run: Run, work: () => Promise<void>): Promise<void> {
    const { call, entity, program } = run
    const other = this.#running.get(entity)
    if (this.#begun.has(call)) this.#broken.push(`the handler of ${call} ran twice`)
    if (other !== undefined) this.#broken.push(`${program} took entity ${entity} while ${other.program} ran it`)
    this.#begun.add(call)
    this.#running.set(entity, run)
    await work()
    if (this.#running.get(entity) === run) this.#running.delete(entity)
  }

  /** Blocks the event loop of a program, and notes the pause. */
  block(program: { now(): Millis; block(duration: Millis): Promise<void> }, duration: Millis): Promise<void> {
    this.#pauses.push({ from: program.now(), until: program.now() + duration })
    return program.block(duration)
  }

  failed(call: string, code: string): void {
    this.#broken.push(`${call} failed with ${code}`)
  }

  quickCall(call: string, from: Millis, until: Millis): void {
    const overlaps = this.#pauses.map((pause) => Math.min(until, pause.until) - Math.max(from, pause.from))
    const waited = overlaps.reduce((left, overlap) => left - Math.max(0, overlap), until - from)
    if (waited > QUICK_MS) this.#broken.push(`${call} waited ${Math.round(waited)} ms`)
  }

  judge(): readonly string[] {
    return this.#broken
  }
}
