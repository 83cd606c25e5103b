/**
 * The limits of a workflow. A gate admits tickets by their priority, and then in the order of their arrival. Its messages
 * have its name as their key, so one worker of the cluster handles them at a time, and each change commits with its
 * message. A burst of tickets delays a `leave` or a `tick`, so the gate looks for free places and at the time with each
 * message.
 */

import { RateWindow } from '../../../base/collection/rate-window.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { endOfPrefix } from '../../data/key.ts'
import { defineMap } from '../../data/map/map.ts'
import { type RateLimitOptions, rateLimit } from '../../data/rate-limit.ts'
import type { HandlerContext } from '../../message/worker/handler.ts'
import type { WorkflowDefinition, WorkflowLimit } from '../definition/workflow.ts'
import { hasEnded } from '../history/head.ts'
import { closedUntil, heldUntil, stepsGate } from '../history/holds.ts'
import { emit, type GateMail, gateKey, leaving, type Mail, PLACEMENT, type Ticket } from '../history/mail.ts'
import type { RunStore } from '../history/store.ts'
import type { WorkflowParts } from '../run/host.ts'
import { type Ahead, type GateMessage, isHandled, takeBacklog } from './backlog.ts'

/** The number of the first entry of a line, and that of the next one to join it. */
interface Line {
  first: number
  next: number
}

/** Each ticket that waits is in the gate's own line. One that leaves early leaves a gap. */
interface GateState extends Line {
  /** The ids of the admitted tickets. */
  holders: string[]
  /** The lines of the priorities above 0, the highest first. Their entries are numbers of the gate's own line. */
  urgent?: UrgentLine[]
  /** Whether a message will let the gate go on, when its rate or a hold allows that. */
  isTicking: boolean
  /** When that message is due. */
  tickAt?: WallMillis
  /** The recent admissions, if the gate has a rate: see `RateWindow`. */
  passed?: readonly number[]
  ahead?: Ahead | undefined
}

type UrgentLine = Line & { readonly priority: number }

const GATES = defineMap<GateState>('troupe/workflow/gate', { placement: PLACEMENT })
const LINES = defineMap<Ticket | number>('troupe/workflow/line', { placement: PLACEMENT })
/** The holders of each gate whose `leave` is on its way. */
const FREED = defineMap<readonly string[]>('troupe/workflow/freed', { placement: PLACEMENT })
const FREED_MS: Millis = 60_000
/** The most tickets that one message takes from the line. Each has up to two effects, or three with a priority. */
const ADMITTED_AT_ONCE = 250

interface Candidate {
  readonly ticket: Ticket
  readonly hasEnded: boolean
  /** The end of the hold of the ticket's key, if the gate also serves other keys. */
  readonly heldUntil: WallMillis
}

/** Yields the gates that have a line although they have room, because a deploy has raised or removed their limit. */
export async function* stalledGates(definition: WorkflowDefinition, parts: WorkflowParts): AsyncGenerator<string> {
  const from = `${definition.name} `
  const options = { reverse: false, limit: Number.POSITIVE_INFINITY }
  for await (const { key, value } of parts.driver.maps.scan(GATES.name, { from, until: endOfPrefix(from) }, options)) {
    const name = key.slice(from.length)
    const { holders, first, next, isTicking } = parts.codec.decode(value) as GateState
    const { concurrency = Number.POSITIVE_INFINITY, rate } = limitOf(definition, name)
    if (first === next || holders.length >= concurrency) continue
    if (!isTicking || (rate === undefined && (await closedUntil(parts, definition.name, name)) === 0)) yield name
  }
}

/** A gate whose limit a deploy has removed lets everybody pass. */
function limitOf({ options }: WorkflowDefinition, gate: string): WorkflowLimit<Millis> {
  const limits = options[gate.startsWith('runs') ? 'runs' : 'steps']
  return (gate.includes(' ') ? limits?.perKey : limits) ?? {}
}

/** Takes in the ticks and leaves among these messages, and adds their tickets to those that have left. */
function release(state: GateState, mails: readonly GateMail[], left: Set<string>): void {
  for (const mail of mails) {
    if (mail.type === 'tick') state.isTicking = false
    if (mail.type === 'leave') left.add(mail.ticket)
  }
  state.holders = state.holders.filter((id) => !left.has(id))
}

function byPriority(one: Candidate, other: Candidate): number {
  return (other.ticket.priority ?? 0) - (one.ticket.priority ?? 0)
}

export class Gate {
  readonly #store: RunStore
  readonly #name: string
  readonly #key: string
  readonly #limit: WorkflowLimit<Millis>
  readonly #context: HandlerContext
  /** The end of a hold of the whole gate. */
  #closedUntil: WallMillis = 0

  /** @param name `runs` or `steps`, with a key after a space if the gate is for one key */
  constructor(definition: WorkflowDefinition, store: RunStore, name: string, context: HandlerContext) {
    this.#store = store
    this.#name = name
    this.#key = gateKey(definition.name, name)
    this.#limit = limitOf(definition, name)
    this.#context = context
  }

  async take(message: GateMessage): Promise<void> {
    const { rate } = this.#limit
    const { parts, workflow } = this.#store
    const [[state, freed], until] = await Promise.all([this.#readState(), closedUntil(parts, workflow, this.#name)])
    this.#closedUntil = until
    const own = isHandled(message, state.ahead) ? [] : [message.value]
    const left = new Set(freed)
    release(state, own, left)
    await this.#admitLine(state)
    const hasRoom = state.first === state.next && this.#isOpen(state)
    const reread = async (): Promise<Ahead | undefined> => (await this.#read<GateState>(GATES.name, this.#key))?.ahead
    const { mails, ahead } = await takeBacklog(this.#store, message, { former: state.ahead, hasRoom, reread })
    state.ahead = ahead
    release(state, mails, left)
    const arriving = [...own, ...mails]
      .flatMap((mail) => (mail.type === 'enter' ? mail.ticket : []))
      .map(async (ticket) => ({ ticket, hasEnded: left.has(ticket.id), heldUntil: await this.#heldUntil(ticket) }))
    for (const candidate of (await Promise.all(arriving)).sort(byPriority)) {
      const isNext = (candidate.hasEnded || state.first === state.next) && (await this.#admit(state, candidate))
      if (!isNext) this.#join(state, candidate.ticket)
    }
    const isEmpty = state.holders.length === 0 && state.first === state.next && !state.isTicking && ahead === undefined
    if (!isEmpty) this.#context.set(GATES, this.#key, state)
    else if (rate === undefined) this.#context.delete(GATES, this.#key)
    else this.#context.set(GATES, this.#key, state, { ttl: Math.min(rate.per, TTL_LIMIT_MS) })
  }

  /** Notes a free place for the gate's next message. This runs beside `take`, so it must not change the state. */
  async free(ticket: string): Promise<void> {
    if (this.#limit.concurrency === undefined) return
    const [{ holders }, freed] = await this.#readState()
    const held = new Set(holders)
    const noted = [...freed, ticket].filter((id) => held.has(id))
    if (held.has(ticket)) this.#context.set(FREED, this.#key, noted, { ttl: FREED_MS })
  }

  async #readState(): Promise<[state: GateState, freed: readonly string[]]> {
    const [state = { holders: [], first: 0, next: 0, isTicking: false }, freed = []] = await Promise.all([
      this.#read<GateState>(GATES.name, this.#key),
      this.#limit.concurrency === undefined ? undefined : this.#read<string[]>(FREED.name, this.#key),
    ])
    return [state, freed]
  }

  #join(state: GateState, ticket: Ticket): void {
    const { priority } = ticket
    if (priority !== undefined) {
      const lines = state.urgent ?? []
      const line = lines.find((each) => each.priority === priority) ?? { priority, first: 0, next: 0 }
      if (line.next === 0) state.urgent = [...lines, line].sort((one, other) => other.priority - one.priority)
      this.#context.set(LINES, this.#entry(line.next++, priority), state.next)
    }
    this.#context.set(LINES, this.#entry(state.next++), ticket)
  }

  #entry(number: number, priority?: number): string {
    return `${priority === undefined ? '' : `${priority}/`}${number} ${this.#key}`
  }

  /** Reads twice as many tickets in each round, because the runs of a long line may all have been killed. */
  async #admitLine(state: GateState): Promise<void> {
    // Reads do not see this commit, so the gate must remember the gaps that it makes.
    const gaps = new Set<number>()
    let left = ADMITTED_AT_ONCE
    for (let count = 1; state.first < state.next && this.#isOpen(state); count *= 2) {
      const [urgent] = state.urgent ?? []
      const [line, cost] = urgent === undefined ? [state, 1] : [urgent, 2]
      const length = Math.min(count, Math.floor(left / cost), line.next - line.first)
      if (length === 0) return this.#tick(state, 0)
      left -= length * cost
      const front = Array.from({ length }, async (_, at) => {
        const own = line.first + at
        const number =
          urgent === undefined ? own : await this.#read<number>(LINES.name, this.#entry(own, urgent.priority))
        return {
          number,
          candidate: number === undefined || gaps.has(number) ? undefined : await this.#candidateAt(number),
        }
      })
      for (const { number, candidate } of await Promise.all(front)) {
        if (candidate !== undefined && !(await this.#admit(state, candidate))) return
        this.#context.delete(LINES, this.#entry(line.first++, urgent?.priority))
        if (urgent === undefined || number === undefined) continue
        this.#context.delete(LINES, this.#entry(number))
        gaps.add(number)
      }
      if (urgent !== undefined && urgent.first === urgent.next) state.urgent?.shift()
    }
  }

  async #candidateAt(number: number): Promise<Candidate | undefined> {
    const ticket = await this.#read<Ticket>(LINES.name, this.#entry(number))
    if (ticket === undefined) return undefined
    // The run of a head that cannot be read must not stop the line.
    const reading = this.#store.readHead(ticket.run, {}).catch(() => undefined)
    const [stored, heldUntil] = await Promise.all([reading, this.#heldUntil(ticket)])
    return { ticket, heldUntil, hasEnded: stored !== undefined && (stored.head === undefined || hasEnded(stored.head)) }
  }

  async #heldUntil({ key }: Ticket): Promise<WallMillis> {
    if (key === undefined || this.#name !== stepsGate()) return 0
    return heldUntil(this.#store.parts, this.#store.workflow, stepsGate(key))
  }

  async #timeUntil(end: WallMillis): Promise<Millis> {
    return end === 0 ? 0 : Math.max(0, Math.ceil(end - (await this.#store.time(this.#name, {}))))
  }

  #isOpen({ holders, isTicking, tickAt = 0 }: GateState): boolean {
    const { concurrency = Number.POSITIVE_INFINITY } = this.#limit
    return holders.length < concurrency && !(isTicking && this.#store.parts.engineClock.wallTime() < tickAt)
  }

  /** Passes a ticket on to its next gate or its run. Returns false if the limit allows no further one now. */
  async #admit(state: GateState, { ticket, hasEnded, heldUntil }: Candidate): Promise<boolean> {
    const { concurrency, rate } = this.#limit
    const at = ticket.gates.indexOf(this.#name)
    if (hasEnded) {
      // An earlier gate may have admitted the ticket after its `leave`.
      const passed = { ...ticket, gates: ticket.gates.slice(0, at) }
      for (const letter of leaving(this.#store.workflow, passed, false)) emit(this.#context, letter)
      return true
    }
    if (!this.#isOpen(state)) return false
    const heldMs = await this.#timeUntil(heldUntil)
    if (heldMs > 0) {
      // The ticket steps aside for those of other keys, and uses up none of the rate.
      this.#post(this.#name, { type: 'enter', ticket }, heldMs)
      return true
    }
    const wait = (await this.#timeUntil(this.#closedUntil)) || (rate === undefined ? 0 : await this.#pass(state, rate))
    if (wait > 0) {
      this.#tick(state, wait)
      return false
    }
    if (concurrency !== undefined) state.holders.push(ticket.id)
    const next = ticket.gates[at + 1]
    this.#post(next ?? ticket.run, { type: next === undefined ? 'permit' : 'enter', ticket })
    return true
  }

  /** Counts an admission and returns 0, or returns how long the rate allows none. */
  async #pass(state: GateState, rate: RateLimitOptions<Millis>): Promise<Millis> {
    const { driver } = this.#store.parts
    const now = await this.#store.time(this.#name, {})
    // A time in the future is from a clock that was ahead.
    const window = new RateWindow(state.passed?.map((number, at) => (at % 2 === 0 ? Math.min(number, now) : number)))
    const wait = window.opensAt(now, rate.limit, rate.per) - now
    state.passed = window.entries
    if (wait > 0) return wait
    const verdict =
      rate.burst === undefined ? undefined : await rateLimit(driver, 'troupe/workflow', rate).take(this.#key)
    if (verdict?.allowed === false) return Math.max(1, verdict.retryAfter)
    window.add(now, rate.per)
    return 0
  }

  #tick(state: GateState, delay: Millis): void {
    if (!state.isTicking) this.#post(this.#name, { type: 'tick' }, delay)
    state.isTicking = true
    state.tickAt = this.#store.parts.engineClock.wallTime() + delay
  }

  #post(key: string, mail: Mail, delay: Millis = 0): void {
    emit(this.#context, { workflow: this.#store.workflow, key, mail, delay })
  }

  async #read<Value>(map: string, key: string): Promise<Value | undefined> {
    const { value } = await this.#store.parts.driver.maps.get(map, key, {})
    return value && (this.#store.parts.codec.decode(value) as Value)
  }
}
