import { badArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { ENVELOPE, Envelope } from '../process/envelope.ts'
import { Rejection } from '../process/exit-reason.ts'
import { Self } from '../process/self.ts'
import type { ActorSelf, Caller } from '../server/self.ts'

/** Where an event comes from: a call, cast or message of others, the machine itself, or one of its timers. */
export type EventSource = 'call' | 'cast' | 'message' | 'internal' | 'state-timeout' | 'event-timeout' | 'timeout'

/** An event on its way to the handler of the present state. */
export interface MachineEvent {
  /** Where the event comes from. */
  readonly source: EventSource
  /** The name of the event, and of its handler. */
  readonly name: string
  /** The arguments for the event's handler. */
  readonly given: readonly unknown[]
  /** The name of the timer, for the source `'timeout'`. */
  readonly timer: string | undefined
}

interface Queued extends MachineEvent {
  /** The caller that waits for the reply to a postponed event. */
  caller: Caller | undefined
}

/** The first state of a state machine, and the functions that run its handlers. */
export interface MachineRules {
  readonly first: string
  readonly states: ReadonlyMap<string, unknown>
  /** How many events may be postponed until another state. */
  readonly mostPostponed: number
  /** Runs when a state begins. */
  readonly enter: (state: string, machine: Machine) => unknown
  /** Runs the handler of an event in a state. */
  readonly handle: (state: string, event: MachineEvent, machine: Machine) => unknown
}

/** The change of state that a handler has asked for. */
interface Transition {
  to: string | undefined
  isRepeat: boolean
  isPostponed: boolean
  /** Whether the present function has started the state's timer, which then belongs to the next state. */
  hasStateTimer: boolean
  inserted: Queued[]
}

const STATE = 'state'
const EVENT = 'event'

/**
 * Runs the events of a machine in this order: those that a handler inserts, those that were postponed and are tried
 * again after a change of state, timers of 0 ms, and then the mailbox.
 */
export class Machine {
  readonly self: ActorSelf<Machine>
  readonly #rules: MachineRules
  /** The data of the machine, which belongs to the application. */
  data: unknown = undefined
  /** The `self` object that the application's functions get. */
  own: unknown = undefined
  #state: string
  /** The events that come before the mailbox, in reverse order: the last one is handled first. */
  readonly #queue: Queued[] = []
  #postponed: Queued[] = []
  #hasPostponed = false
  readonly #timers = new Map<string, Timer>()
  /** The events of timers of 0 ms. They come when no other event is queued, before the mailbox. */
  readonly #due = new Map<string, Queued>()
  #event: Queued | undefined = undefined
  #next: Transition = transition()
  /** The function of the application that runs now. Work that a function has not awaited runs under none. */
  #running: 'data' | 'enter' | 'handler' | undefined = 'data'

  constructor(self: ActorSelf<Machine>, rules: MachineRules) {
    this.self = self
    this.#rules = rules
    this.#state = rules.first
  }

  get state(): string {
    return this.#state
  }

  get event(): MachineEvent | undefined {
    return this.#event
  }

  async begin(): Promise<void> {
    this.#running = 'enter'
    await this.#rules.enter(this.#state, this)
    this.#continue()
  }

  /** Handles an event from the mailbox, and returns the reply. */
  take(source: EventSource, name: string, given: readonly unknown[]): Promise<unknown> {
    return this.#handle({ source, name, given, timer: undefined, caller: undefined })
  }

  go(state: string): void {
    const { states } = this.#rules
    if (!states.has(state)) throw badArgument('state', `one of the states ${[...states.keys()].join(', ')}`, state)
    if (this.#running === 'data') this.#state = state
    else this.#transition('go').to = state
  }

  repeat(): void {
    this.#transition('repeat').isRepeat = true
  }

  postpone(): void {
    this.#transition('postpone').isPostponed = true
  }

  insert(name: string, given: readonly unknown[]): void {
    const event: Queued = { source: 'internal', name, given, timer: undefined, caller: undefined }
    if (this.#running !== undefined) {
      this.#next.inserted.push(event)
      return
    }
    this.#queue.unshift(event)
    this.#continue()
  }

  /** Keeps the caller of the present event waiting after the handler. */
  hold(): Caller {
    const event = this.#event
    const caller = event?.caller
    if (event === undefined || caller === undefined) return this.self.hold()
    event.caller = undefined
    return caller
  }

  /** Starts a timer, in place of the one with the same key: `'state'`, `'event'`, or another name. */
  startTimer(key: string, delay: Millis, event: Pick<MachineEvent, 'name' | 'given'>): void {
    const isNamed = key !== STATE && key !== EVENT
    const source = isNamed ? 'timeout' : (`${key}-timeout` as EventSource)
    const queued: Queued = { ...event, source, timer: isNamed ? key : undefined, caller: undefined }
    this.cancelTimer(key)
    if (key === STATE) this.#next.hasStateTimer = true
    if (delay === 0) {
      this.#due.set(key, queued)
      if (this.#running === undefined) this.#continue()
      return
    }
    const timer = this.self.after(delay, () => {
      // Ignore the event of a timer that was cancelled while the event waited in the mailbox.
      if (this.#timers.get(key) !== timer) return undefined
      this.#timers.delete(key)
      return this.#handle(queued)
    })
    this.#timers.set(key, timer)
  }

  cancelTimer(key: string): void {
    this.#timers.get(key)?.cancel()
    this.#timers.delete(key)
    this.#due.delete(key)
  }

  /** Returns the change of state that the present handler asks for. No other function has one. */
  #transition(method: string): Transition {
    if (this.#running === 'handler') return this.#next
    throw new TroupeError(
      'CONFLICT',
      `only the handler of an event can call \`self.${method}\`: elsewhere, such as in \`enter\`, add an event with \`self.insert\``,
    )
  }

  async #handle(event: Queued): Promise<unknown> {
    // An event has arrived, so the time limit for the next event ends.
    this.cancelTimer(EVENT)
    this.#event = event
    this.#next = transition()
    this.#running = 'handler'
    try {
      const reply = await this.#rules.handle(this.#state, event, this)
      if (!this.#next.isPostponed) event.caller?.reply(reply)
      await this.#change(event)
      return reply
    } catch (thrown) {
      if (!(thrown instanceof Rejection)) throw thrown
      this.#next = transition()
      this.#continue()
      if (event.caller === undefined) throw thrown
      event.caller.reject(thrown.error)
      return undefined
    }
  }

  async #change(event: Queued): Promise<void> {
    const { to = this.#state, isRepeat, isPostponed, inserted } = this.#next
    if (isPostponed) this.#keep({ ...event, caller: this.hold() })
    const hasChanged = to !== this.#state
    if (hasChanged) {
      this.#state = to
      if (!this.#next.hasStateTimer) this.cancelTimer(STATE)
      this.#insert(this.#postponed)
      this.#postponed = []
    }
    this.#insert(inserted)
    this.#next.inserted = []
    this.#running = 'enter'
    if (hasChanged || isRepeat) await this.#rules.enter(this.#state, this)
    this.#continue()
  }

  /** Postpones an event until the next state. */
  #keep(event: Queued): void {
    const { mostPostponed } = this.#rules
    if (this.#postponed.length < mostPostponed) {
      this.#postponed.push(event)
      if (!this.#hasPostponed) this.#watchEnd()
      return
    }
    event.caller?.reject(
      new TroupeError(
        'OVERLOADED',
        `this actor has postponed ${mostPostponed} events, which is its limit: call later, or set a larger \`mailbox.count\``,
      ),
    )
    if (event.source !== 'call') this.#discard(event, `it has postponed ${mostPostponed} events, which is its limit`)
  }

  /** Counts the messages as lost that are still postponed when the machine ends. */
  #watchEnd(): void {
    this.#hasPostponed = true
    const target = Self.processOf(this.self)
    const down = (): void => {
      for (const event of [...this.#queue, ...this.#postponed])
        if (event.source === 'cast' || event.source === 'message') this.#discard(event, 'it has ended')
    }
    target.addMonitor({ target, down })
  }

  #discard({ name, given }: Queued, why: string): void {
    const process = Self.processOf(this.self)
    process.world.discard(new Envelope(ENVELOPE.cast, name, given), process, why)
  }

  #insert(events: readonly Queued[]): void {
    for (let at = events.length - 1; at >= 0; at--) this.#queue.push(events[at] as Queued)
  }

  /** Lets the next queued event run before those in the mailbox. */
  #continue(): void {
    this.#running = undefined
    this.#insert(this.#next.inserted.splice(0))
    if (this.#queue.length === 0 && this.#due.size === 0) return
    this.self.next(() => {
      const queued = this.#queue.pop()
      if (queued !== undefined) return this.#handle(queued)
      for (const [key, due] of this.#due) {
        this.#due.delete(key)
        return this.#handle(due)
      }
      return undefined
    })
  }
}

function transition(): Transition {
  return { to: undefined, isRepeat: false, isPostponed: false, hasStateTimer: false, inserted: [] }
}
