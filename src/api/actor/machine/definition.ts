import { badArgument, checkFunction, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import { ours } from '../../../call/caller-stack.ts'
import type { Handlers } from '../process/actor-ref.ts'
import type { Spawnable } from '../process/definition.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import type { MailboxOptions } from '../process/mailbox.ts'
import { Self } from '../process/self.ts'
import { defineActor, mailboxRules } from '../server/definition.ts'
import type { ActorSelf, Caller } from '../server/self.ts'
import { Machine, type MachineEvent } from './machine.ts'

/** The first parameter of a state machine's functions: its data, its state and its timers. */
export class MachineSelf<Data = unknown> extends Self {
  readonly #machine: Machine

  /** @internal */
  constructor(self: ActorSelf<Machine>, machine: Machine) {
    super(Self.processOf(self))
    this.#machine = machine
  }

  /** The name of the present state. */
  get state(): string {
    return this.#machine.state
  }

  /** The data of this machine, which all states share. */
  get data(): Data {
    return this.#machine.data as Data
  }

  set data(data: Data) {
    this.alive()
    this.#machine.data = data
  }

  /** The event that is being handled; undefined while the machine enters its first state. */
  get event(): MachineEvent | undefined {
    return this.#machine.event
  }

  /**
   * Changes the machine to another state after the present function. Postponed events are then tried again, oldest
   * first. In `data`, it chooses the first state. In `enter` and outside of handlers it throws `CONFLICT`, as `repeat` and
   * `postpone` do: use `insert` there.
   */
  go(state: string): void {
    this.alive()
    this.#machine.go(state)
  }

  /** Enters the present state once more after the present function. */
  repeat(): void {
    this.alive()
    this.#machine.repeat()
  }

  /**
   * Postpones the present event until the state changes. A caller waits for its reply until then. As many events can be
   * postponed as the mailbox may hold.
   */
  postpone(): void {
    this.alive()
    this.#machine.postpone()
  }

  /** Inserts an event, which is handled after the present function and before all others. */
  insert(event: string, ...given: readonly unknown[]): void {
    this.alive()
    this.#machine.insert(event, given)
  }

  /** Sends the machine an event after `delay` if it is still in the same state. */
  stateTimeout(delay: Duration, event: string, ...given: readonly unknown[]): void {
    this.#start('state', delay, { name: event, given })
  }

  /** Sends the machine an event if no other event comes within `delay`. */
  eventTimeout(delay: Duration, event: string, ...given: readonly unknown[]): void {
    this.#start('event', delay, { name: event, given })
  }

  /** Sends the machine an event after `delay`, in whatever state. A timer of the same name is replaced. */
  timeout(name: string, delay: Duration, event: string, ...given: readonly unknown[]): void {
    if (typeof name !== 'string' || name === 'state' || name === 'event')
      throw badArgument('the name of a timer', "a string other than 'state' and 'event'", name)
    this.#start(name, delay, { name: event, given })
  }

  /** Cancels the timer with this name. */
  cancelTimeout(name: string): void {
    this.alive()
    this.#machine.cancelTimer(name)
  }

  /** Keeps the caller waiting: see {@link ActorSelf.hold}. */
  hold(): Caller {
    this.alive()
    return this.#machine.hold()
  }

  /** Refuses the present call: see {@link ActorSelf.reject}. */
  reject(error: unknown): never {
    return this.#machine.self.reject(error)
  }

  /** Ends the machine: see {@link ActorSelf.stop}. */
  stop(reason: ExitReason = 'normal'): void {
    this.#machine.self.stop(reason)
  }

  #start(key: string, delay: Duration, event: Pick<MachineEvent, 'name' | 'given'>): void {
    const delayMs = checkedDuration('delay', delay)
    this.alive()
    this.#machine.startTimer(key, delayMs, event)
  }
}

/** The functions and options of a state machine. */
export interface MachineOptions<Data, States extends Readonly<Record<string, Handlers>>, Input> {
  /** Returns the first data of the machine. `input` comes from `spawn`. */
  readonly data: (input: Input, self: MachineSelf<Data>) => Data
  /** The name of the state in which the machine begins. */
  readonly initial: keyof States & string
  /**
   * The states of the machine, each with handlers for its events. The function `enter` runs whenever the state begins.
   * The handlers in a state named `'*'` apply to all states that do not have their own.
   */
  readonly states: States &
    Readonly<Record<string, Readonly<Record<string, (self: MachineSelf<Data>, ...given: never[]) => unknown>>>>
  /**
   * Handles events that the present state does not handle. Without this function, a call of such an event is refused.
   */
  readonly otherwise?: (self: MachineSelf<Data>, ...given: readonly unknown[]) => unknown
  /** Cleans up before the end: see {@link ActorOptions.terminate}. */
  readonly terminate?: (self: MachineSelf<Data>, reason: ExitReason) => unknown
  /**
   * Whether exit signals reach the machine as the event `message`, like notices of monitors and all messages of `send`,
   * instead of ending the machine. Default false.
   */
  readonly trapExits?: boolean
  /** The limits of the machine's mailbox. */
  readonly mailbox?: MailboxOptions
}

/** The methods by which others call the machine: one for each event of any state. */
export type MachineCalls<States extends Readonly<Record<string, Handlers>>> = {
  readonly [Name in Exclude<{ [State in keyof States]: keyof States[State] }[keyof States], 'enter'> & string]: {
    [State in keyof States]: Name extends keyof States[State] ? States[State][Name] : never
  }[keyof States]
}

/** The definition of a state machine, made by {@link defineMachine}. */
export interface MachineDefinition<Known extends Handlers = Handlers, Input = never> extends Spawnable<Known, Input> {
  readonly kind: 'machine'
}

const OPTIONS: ReadonlySet<string> = new Set([
  'data',
  'initial',
  'states',
  'otherwise',
  'terminate',
  'trapExits',
  'mailbox',
])
const EVERY_STATE = '*'

/**
 * Defines a state machine: an actor that reacts to the same event in another way in each of its states.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or option
 * @example
 * const door = defineMachine('door', {
 *   data: () => ({ opened: 0 }),
 *   initial: 'locked',
 *   states: {
 *     locked: { unlock: (self, code: string) => code === '1234' && self.go('open') },
 *     open: { enter: (self) => self.stateTimeout('10s', 'lock'), lock: (self) => self.go('locked') },
 *   },
 * })
 * await (await troupe.spawn(door)).call.unlock('1234')
 */
export function defineMachine<Data, States extends Readonly<Record<string, Handlers>>, Input = undefined>(
  name: string,
  options: MachineOptions<Data, States, Input>,
): MachineDefinition<MachineCalls<States>, Input> {
  refuseUnknownOptions('defineMachine', options, OPTIONS)
  const { data, initial, otherwise, terminate, trapExits, mailbox } = options
  checkFunction('data', data)
  const states = checkedStates(options.states, initial)
  const events = new Set([...states.values()].flatMap((handlers) => [...handlers.keys()]))
  events.delete('enter')
  const { count: mostPostponed } = mailboxRules(mailbox)
  const checked = { data, initial, states, otherwise, mostPostponed }
  const definition = defineActor(name, {
    state: (input: Input, self: ActorSelf<Machine>) => begin(self, input, checked),
    handlers: Object.fromEntries(Array.from(events, (event) => [event, eventHandler(event)])),
    message: notice,
    exited: notice,
    down: notice,
    ...(terminate === undefined
      ? {}
      : { terminate: (self: ActorSelf<Machine>, reason: ExitReason) => terminate(selfOf(self.state), reason) }),
    ...(trapExits === undefined ? {} : { trapExits }),
    ...(mailbox === undefined ? {} : { mailbox }),
  })
  return { ...definition, kind: 'machine' } as unknown as MachineDefinition<MachineCalls<States>, Input>
}

type MachineHandler = (self: MachineSelf, ...given: readonly unknown[]) => unknown
type CheckedStates = ReadonlyMap<string, ReadonlyMap<string, MachineHandler>>

interface Checked<Data, Input> {
  readonly data: (input: Input, self: MachineSelf<Data>) => Data
  readonly initial: string
  readonly states: CheckedStates
  readonly mostPostponed: number
  readonly otherwise: ((self: MachineSelf<Data>, ...given: readonly unknown[]) => unknown) | undefined
}

function begin<Data, Input>(self: ActorSelf<Machine>, input: Input, checked: Checked<Data, Input>): Machine {
  const { data, initial, states, otherwise, mostPostponed } = checked
  const common = states.get(EVERY_STATE)
  const machine: Machine = new Machine(self, {
    first: initial,
    states,
    mostPostponed,
    enter: (state) => (states.get(state)?.get('enter') ?? common?.get('enter'))?.(own as MachineSelf),
    handle: (state, { name, given }) => {
      const handler = states.get(state)?.get(name) ?? common?.get(name) ?? (otherwise as MachineHandler | undefined)
      return handler === undefined ? refuse(own as MachineSelf, name) : handler(own as MachineSelf, ...given)
    },
  })
  const own = new MachineSelf<Data>(self, machine)
  machine.own = own
  machine.data = data(input, own)
  self.next(() => machine.begin())
  return machine
}

function selfOf<Data>(machine: Machine): MachineSelf<Data> {
  return machine.own as MachineSelf<Data>
}

function notice(self: ActorSelf<Machine>, content: unknown): unknown {
  return self.state.take('message', 'message', [content])
}

function eventHandler(event: string) {
  return (self: ActorSelf<Machine>, ...given: readonly unknown[]): unknown =>
    self.state.take(self.isAwaited ? 'call' : 'cast', event, given)
}

/**
 * Refuses an event that the present state does not handle. Only a call has a caller to tell; other events are ignored.
 */
function refuse(self: MachineSelf, event: string): void {
  if (self.event?.source !== 'call') return
  self.reject(
    ours(
      new TroupeError(
        'CONFLICT',
        `the state '${self.state}' does not handle the event '${event}': add a handler to this state or to '*', or define \`otherwise\``,
        { details: { state: self.state, event } },
      ),
    ),
  )
}

function checkedStates(states: Readonly<Record<string, Handlers>>, initial: string): CheckedStates {
  if (typeof states !== 'object' || states === null) throw badArgument('states', 'an object of states', states)
  const found = new Map(Object.entries(states).map(([state, handlers]) => [state, new Map(Object.entries(handlers))]))
  if (!found.has(initial)) throw badArgument('initial', `one of the states ${[...found.keys()].join(', ')}`, initial)
  for (const [state, handlers] of found) {
    for (const [name, handler] of handlers) checkFunction(`states.${state}.${name}`, handler)
  }
  return found as ReadonlyMap<string, unknown> as CheckedStates
}
