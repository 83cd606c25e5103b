/**
 * The limits of a workflow. A gate admits tickets in the order of their arrival. Its messages have its name as their key,
 * so one worker of the cluster handles them at a time, and each change commits with its message.
 */

import { RateWindow } from '../../../base/collection/rate-window.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import { endOfPrefix } from '../../data/key.ts'
import { defineMap } from '../../data/map/map.ts'
import { type RateLimitOptions, rateLimit } from '../../data/rate-limit.ts'
import type { HandlerContext } from '../../message/worker/handler.ts'
import type { WorkflowDefinition, WorkflowLimit } from '../definition/workflow.ts'
import { hasEnded } from '../history/head.ts'
import { type GateMail, mailOf, PLACEMENT, type Ticket } from '../history/mail.ts'
import type { RunStore } from '../history/store.ts'
import type { WorkflowParts } from '../run/host.ts'

interface GateState {
  /** The ids of the admitted tickets. */
  holders: string[]
  /** The number of the first ticket in line, and that of the next one to join it. */
  first: number
  next: number
  /** Whether a message will let the gate go on, when its rate allows that. */
  isTicking: boolean
  /** The recent admissions, if the gate has a rate: see `RateWindow`. */
  passed?: readonly number[]
}

const GATES = defineMap<GateState>('troupe/workflow/gate', { placement: PLACEMENT })
const LINES = defineMap<Ticket>('troupe/workflow/line', { placement: PLACEMENT })
const ADMITTED_AT_ONCE = 100

/** Yields the gates that have a line although they have room, because a deploy has raised or removed their limit. */
export async function* stalledGates(definition: WorkflowDefinition, parts: WorkflowParts): AsyncGenerator<string> {
  const from = `${definition.name} `
  const options = { reverse: false, limit: Number.POSITIVE_INFINITY }
  for await (const { key, value } of parts.driver.maps.scan(GATES.name, { from, until: endOfPrefix(from) }, options)) {
    const name = key.slice(from.length)
    const { holders, first, next, isTicking } = parts.codec.decode(value) as GateState
    const { concurrency = Number.POSITIVE_INFINITY, rate } = limitOf(definition, name)
    if (first < next && holders.length < concurrency && !(isTicking && rate !== undefined)) yield name
  }
}

/** A gate whose limit a deploy has removed lets everybody pass. */
function limitOf({ options }: WorkflowDefinition, gate: string): WorkflowLimit<Millis> {
  const limits = options[gate.startsWith('runs') ? 'runs' : 'steps']
  return (gate.includes(' ') ? limits?.perKey : limits) ?? {}
}

export class Gate {
  readonly #definition: WorkflowDefinition
  readonly #store: RunStore
  readonly #name: string
  readonly #key: string
  readonly #context: HandlerContext

  /** @param name `runs` or `steps`, with a key after a space if the gate is for one key */
  constructor(definition: WorkflowDefinition, store: RunStore, name: string, context: HandlerContext) {
    this.#definition = definition
    this.#store = store
    this.#name = name
    this.#key = `${definition.name} ${name}`
    this.#context = context
  }

  async take(mail: GateMail): Promise<void> {
    const stored = await this.#read<GateState>(GATES.name, this.#key)
    const state = stored ?? { holders: [], first: 0, next: 0, isTicking: false }
    if (mail.type === 'tick') state.isTicking = false
    if (mail.type === 'leave') state.holders = state.holders.filter((id) => id !== mail.ticket)
    await this.#admitLine(state)
    if (mail.type === 'enter' && !(state.first === state.next && (await this.#admit(state, async () => mail.ticket))))
      this.#context.set(LINES, `${state.next++} ${this.#key}`, mail.ticket)
    const isEmpty = state.holders.length === 0 && state.first === state.next && !state.isTicking
    const { rate } = limitOf(this.#definition, this.#name)
    if (!isEmpty) this.#context.set(GATES, this.#key, state)
    else if (rate === undefined) this.#context.delete(GATES, this.#key)
    else this.#context.set(GATES, this.#key, state, { ttl: Math.min(rate.per, TTL_LIMIT_MS) })
  }

  async #admitLine(state: GateState): Promise<void> {
    for (let left = ADMITTED_AT_ONCE; state.first < state.next; left--) {
      const key = `${state.first} ${this.#key}`
      if (left === 0) this.#tick(state, 0)
      if (!(await this.#admit(state, () => this.#read<Ticket>(LINES.name, key)))) return
      this.#context.delete(LINES, key)
      state.first++
    }
  }

  /** Passes a ticket on to its next gate or its run. Returns false if the limit allows no further one now. */
  async #admit(state: GateState, ticketOf: () => Promise<Ticket | undefined>): Promise<boolean> {
    const { concurrency = Number.POSITIVE_INFINITY, rate } = limitOf(this.#definition, this.#name)
    if (state.isTicking || state.holders.length >= concurrency) return false
    const ticket = await ticketOf()
    if (ticket === undefined) return true
    const queue = mailOf(this.#definition.name)
    if (rate !== undefined && state.first < state.next && (await this.#hasEnded(ticket.run))) {
      // The run refuses this permit, which frees its places at the gates before this one.
      this.#context.emit(queue, { type: 'permit', ticket }, { key: ticket.run })
      return true
    }
    const wait = rate === undefined ? 0 : await this.#pass(state, rate)
    if (wait > 0) {
      this.#tick(state, wait)
      return false
    }
    if (concurrency < Number.POSITIVE_INFINITY) state.holders.push(ticket.id)
    const next = ticket.gates[ticket.gates.indexOf(this.#name) + 1]
    this.#context.emit(queue, { type: next === undefined ? 'permit' : 'enter', ticket }, { key: next ?? ticket.run })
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

  async #hasEnded(id: string): Promise<boolean> {
    const { head } = await this.#store.readHead(id, {})
    return head === undefined || hasEnded(head)
  }

  #tick(state: GateState, delay: number): void {
    if (!state.isTicking)
      this.#context.emit(mailOf(this.#definition.name), { type: 'tick' }, { key: this.#name, delay })
    state.isTicking = true
  }

  async #read<Value>(map: string, key: string): Promise<Value | undefined> {
    const { value } = await this.#store.parts.driver.maps.get(map, key, {})
    return value && (this.#store.parts.codec.decode(value) as Value)
  }
}
