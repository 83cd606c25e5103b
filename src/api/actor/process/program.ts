/** The processes of one program: their scheduling, names and ends. */

import { TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import { type Clock, detached, type Millis, type Scheduler } from '../../../base/time.ts'
import { Deadlines } from '../../../call/deadlines.ts'
import type { Log } from '../../../telemetry/log/log.ts'
import type { HandlerMeters } from '../../../telemetry/metric/handler-meters.ts'
import { OTHER } from '../../../telemetry/metric/meters.ts'
import type { Tracer } from '../../../telemetry/trace/tracer.ts'
import type { ActorCall, Party } from './call.ts'
import { hopelessCall, waitingCalls, waitingCycle } from './deadlock.ts'
import type { Blueprint, ProcessBody } from './definition.ts'
import type { Envelope } from './envelope.ts'
import type { ExitReason } from './exit-reason.ts'
import { Losses } from './lost-messages.ts'
import type { Home, Isolate, Process, ProcessKind, Tally } from './process.ts'
import type { Target } from './target.ts'

/** How long processes run before the event loop gets a turn for input and timers. */
const TURN_MS: Millis = 4
/**
 * The most slices of processes and messages between two looks at the clock. The first looks in a turn of the event loop
 * come sooner, so that slow handlers are noticed at once.
 */
const STEPS_PER_LOOK = 32
/** How many types of processes are counted by name. Applications may make a definition for each customer. */
const MOST_TALLIES = 1000

/**
 * Why an actor has ended without its clean-up: the `timeout` of a drain or the `shutdown` of a child has passed, or an
 * exit signal has ended it during a drain.
 */
export type KillCause = 'drain' | 'shutdown' | 'signal'

/** Receives the events of a program's processes. */
export interface ProgramObserver {
  /** Called when a process is about to start. */
  spawned(process: Process): void
  /** Called when an actor of this type has failed to start. */
  notStarted(type: string, reason: ExitReason): void
  /** Called in addition if a supervisor has made that start in order to restart the actor. */
  notRestarted?(type: string, reason: ExitReason): void
  /**
   * Called when a supervisor ends, because its children have crashed too often. `child` is the one that crashed last.
   */
  gaveUp(supervisor: Process, child: string): void
  /** Called when a process has ended. `hasRun` is false if its start failed. */
  ended(process: Process, hasRun: boolean): void
  /** Called in addition for an actor that could not clean up at an orderly stop. */
  killed?(type: string, cause: KillCause): void
  /** Called when a message was lost, because nobody will handle it. */
  discarded(envelope: Envelope, target: Pick<Target, 'type'>, why: string): void
}

/**
 * The process whose code runs right now. Programs set this property for the synchronous part of a function; the
 * platform can keep it up to date after each `await`.
 */
export interface ProcessContext {
  current: Target | undefined
}

/** The parts of the outside world that processes need, such as a clock. */
export interface ProgramPorts {
  /** Has the name by which people know the program. */
  readonly program?: { readonly name: string }
  /** The name of the program. Default: a random name. */
  readonly name?: string | undefined
  readonly random: Random
  readonly clock: Clock
  readonly scheduler: Scheduler
  /** The blueprint of a process that runs this function. */
  readonly plain: (body: ProcessBody) => Blueprint
  readonly observer: ProgramObserver
  readonly log: Log
  /** Called before the first process runs. */
  readonly trackProcesses: () => ProcessContext
  readonly isolate?: Isolate | undefined
  readonly isWithin?: (() => boolean) | undefined
  readonly tracer?: Tracer | undefined
  readonly handlers?: HandlerMeters | undefined
}

/**
 * Gives time slices to the processes that have messages, in the order in which they became ready. Handlers run outside of the
 * caller's stack, and the event loop gets a turn every few milliseconds however many messages wait.
 */
export class Program implements Home {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly deadlines: Deadlines<ActorCall>
  /** Whether anybody wants spans, as it was when this turn of the event loop began for processes. */
  #isTraced = false
  #context: ProcessContext = { current: undefined }
  #isTracking = false
  readonly ports: ProgramPorts
  readonly observer: ProgramObserver
  readonly #live = new Set<Process>()
  readonly #names = new Map<string, Process>()
  readonly #plain = new WeakMap<ProcessBody, Blueprint>()
  readonly #kinds = new WeakMap<Blueprint, ProcessKind>()
  /** The numbers of messages and crashes of ended processes, by type. */
  readonly tallies: Map<string, Tally> = new Map()
  #name: string | undefined
  #number = 0
  #ready: Process[] = []
  /** The position in `#ready` of the process that runs next. */
  #next = 0
  /** How many slices of processes and messages this turn of the event loop has had. */
  #steps = 0
  /** The value of `#steps` from which on the clock is read again. */
  #nextLook = 0
  #isAwake = false
  #wake: () => void = () => {}
  /** When the present turn of the event loop began for processes; undefined if they have not run in it. */
  #turnBegan: Millis | undefined = undefined
  #turnTime = 0
  /** The messages to processes of this program that were lost. */
  readonly losses: Losses = new Losses()
  /** Whether the program shuts down in an orderly way. */
  isStopping = false
  #ends: Process[] = []
  #isAnnouncing = false
  #waiting: ReadonlyMap<Party, ActorCall> | undefined = undefined

  constructor(ports: ProgramPorts) {
    this.clock = ports.clock
    this.scheduler = ports.scheduler
    this.ports = ports
    this.observer = ports.observer
    this.#name = ports.name
    this.deadlines = new Deadlines(ports, (call) =>
      call.fail(waitingCycle(call, this.#waitingCalls()) ?? timeoutError(call)),
    )
    void this.#loop()
  }

  /**
   * The name of this program, by which its processes differ from those of others. Default: a random name, made when it
   * is first needed.
   */
  get name(): string {
    this.#name ??= `p${randomId(this.ports.random).toString(36)}`
    return this.#name
  }

  /** All processes that have not ended, oldest first. */
  get processes(): ReadonlySet<Process> {
    return this.#live
  }

  get isolate(): Isolate | undefined {
    return this.ports.isolate
  }

  get isWithin(): ProgramPorts['isWithin'] {
    return this.ports.isWithin
  }

  get current(): Target | undefined {
    return this.#context.current
  }

  get tracer(): Tracer | undefined {
    if (this.#turnBegan === undefined) this.#beginTurn()
    return this.#isTraced ? this.ports.tracer : undefined
  }

  nextNumber(): number {
    this.#number += 1
    return this.#number
  }

  /** Returns the facts that the processes of this blueprint share in this program. */
  kindOf(blueprint: Blueprint): ProcessKind {
    let kind = this.#kinds.get(blueprint)
    if (kind === undefined) {
      const { type, protocol, mailbox } = blueprint
      const counted = this.tallies.has(type) || this.tallies.size < MOST_TALLIES ? type : OTHER
      const tally = this.tallies.getOrInsert(counted, { handled: 0, crashes: 0, timedIn: Number.NaN })
      kind = { tally, home: this, type, protocol, mailbox }
      this.#kinds.set(blueprint, kind)
    }
    return kind
  }

  /** Returns the blueprint of a function. There is one, however many processes run the function. */
  plainBlueprint(body: ProcessBody): Blueprint {
    return this.#plain.getOrInsertComputed(body, () => this.ports.plain(body))
  }

  add(process: Process): void {
    if (!this.#isTracking) {
      this.#isTracking = true
      this.#context = this.ports.trackProcesses()
    }
    this.#live.add(process)
    this.observer.spawned(process)
  }

  /** Runs the start of a process as its own code, so that the promises of the start do not belong to the starter. */
  start(process: Process, input: unknown): unknown {
    const context = this.#context
    const starter = context.current
    context.current = process
    try {
      return process.start(input)
    } finally {
      context.current = starter
    }
  }

  find(name: string): Process | undefined {
    return this.#names.get(name)
  }

  /**
   * Gives a process a name, by which others find it until it ends. If another process has the name already, nothing
   * changes, and that process is returned.
   */
  register(name: string, process: Process): Process {
    const holder = this.#names.get(name)
    if (holder !== undefined) return holder
    this.#names.set(name, process)
    process.name = name
    return process
  }

  unregister(name: string): boolean {
    const holder = this.#names.get(name)
    if (holder !== undefined) holder.name = undefined
    return this.#names.delete(name)
  }

  schedule(process: Process): void {
    this.#ready.push(process)
    if (this.#isAwake) return
    this.#isAwake = true
    this.#wake()
  }

  ended(process: Process, hasRun: boolean): void {
    this.#live.delete(process)
    if (process.name !== undefined) this.#names.delete(process.name)
    this.observer.ended(process, hasRun)
    if (this.isStopping && hasRun && process.owesCleanUp && process.reason !== 'killed')
      this.observer.killed?.(process.type, 'signal')
    this.#ends.push(process)
    if (this.#isAnnouncing) return
    // The end of one process can end others. A loop instead of recursion lets chains of links have any length.
    this.#isAnnouncing = true
    // Listeners of signals run now, and must not see the async context of the code that has ended the process.
    detached(this.scheduler, this.#announce)
    this.#ends = []
    this.#isAnnouncing = false
  }

  readonly #announce = (): void => {
    for (let at = 0; at < this.#ends.length; at++) this.#ends[at]?.announceEnd()
  }

  /** Ends all actors at once, without clean-up. */
  kill(): void {
    for (const process of this.#live) process.end('killed')
  }

  hopeless(target: Target, name: string): TroupeError | undefined {
    return hopelessCall(this.current, target, name)
  }

  turnTime(): number {
    if (this.#turnBegan === undefined) this.#beginTurn()
    return this.#turnTime
  }

  mustYield(): boolean {
    if (++this.#steps < this.#nextLook) return false
    if (this.clock.now() - (this.#turnBegan ?? this.#beginTurn()) > TURN_MS) return true
    this.#nextLook = this.#steps + Math.min(this.#steps, STEPS_PER_LOOK)
    return false
  }

  /** How long ago a message has arrived. */
  ageOf({ since }: Envelope): Millis {
    return (this.clock.now() - since) >>> 0
  }

  timed(type: string, duration: Millis): void {
    this.ports.handlers?.sampled(type, duration)
  }

  overflowed(type: string): void {
    this.ports.log.limits.reached('mailbox', type)
  }

  discard(envelope: Envelope, target: Pick<Target, 'type'>, why: string): void {
    this.losses.add(target.type, envelope.name, why, this.clock.wallTime())
    this.observer.discarded(envelope, target, why)
  }

  /**
   * Runs the waiting processes whenever `#wake` is called. Code after `await` has the `AsyncLocalStorage` of the
   * function that awaits, not that of the caller of `#wake`: so no actor sees the data of a user for whom another one
   * was called.
   */
  async #loop(): Promise<void> {
    for (;;) {
      await new Promise<void>((wake) => {
        this.#wake = wake
      })
      detached(this.scheduler, this.#run)
    }
  }

  /** Lists the waiting calls once for a turn of the event loop, because thousands of them may time out together. */
  #waitingCalls(): ReadonlyMap<Party, ActorCall> {
    if (this.#waiting !== undefined) return this.#waiting
    this.#waiting = waitingCalls(this.deadlines)
    this.scheduler.defer(() => {
      this.#waiting = undefined
    })
    return this.#waiting
  }

  #beginTurn(): Millis {
    const now = this.clock.now()
    this.#turnBegan = now
    this.#turnTime = now | 0
    this.#isTraced = this.ports.tracer?.isOn === true
    this.#steps = 0
    this.#nextLook = 0
    this.scheduler.defer(this.#continue)
    return now
  }

  readonly #run = (): void => {
    if (this.#turnBegan === undefined) this.#beginTurn()
    for (let process = this.#ready[this.#next]; process !== undefined; process = this.#ready[this.#next]) {
      this.#next++
      if (!process.hasEnded) {
        this.#context.current = process
        detached(this.scheduler, this.#runSlice)
        this.#context.current = undefined
      }
      // `#continue` goes on in the next turn of the event loop.
      if (this.mustYield()) return
    }
    this.#ready = []
    this.#next = 0
    this.#isAwake = false
  }

  /** Each slice has an async context of its own, so that `enterWith` in a handler does not reach later ones. */
  readonly #runSlice = (): void => this.#ready[this.#next - 1]?.runSlice()

  readonly #continue = (): void => {
    this.#turnBegan = undefined
    if (!this.#isAwake) return
    this.#ready = this.#ready.slice(this.#next)
    this.#next = 0
    // Do not run the processes here: this task has the async context of the code that began the last turn.
    this.#wake()
  }
}

function timeoutError({ name, target, timeout }: ActorCall): TroupeError {
  const from = target === undefined ? '' : ` from ${target.type} ${target.id}`
  return new TroupeError(
    'TIMEOUT',
    `no reply to \`${name}\`${from} within ${timeout} ms: try again, or allow more time`,
    {
      details: target === undefined ? {} : { actor: target.id },
      outcome: 'unknown',
    },
  )
}
