/** A process: a mailbox, links, monitors and an end. Subclasses handle the messages. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { ActorCall } from './call.ts'
import { ENVELOPE, Envelope } from './envelope.ts'
import { type ExitReason, isOrderly, readable } from './exit-reason.ts'
import { Mailbox, type MailboxRules } from './mailbox.ts'
import { DownSignal, ExitSignal } from './notice.ts'
import type { Protocol } from './protocol.ts'
import { endedError, type Monitor, type Target, type World } from './target.ts'

/** Where to find the definition of an actor that runs in a thread of its own. */
export interface Isolation {
  /** The URL of the module that exports the definition. */
  readonly module: string
  readonly trapExits: boolean
}

/** Creates a process that runs in a thread. */
export type Isolate = (kind: ProcessKind, parent: Target | undefined, isolation: Isolation) => Process

/** The program of a process, as the process itself sees it. */
export interface Home extends World {
  /** The name of the program, with which the ids of its processes begin. */
  readonly name: string
  /**
   * Starts isolated actors. Undefined where there are no threads, as in the simulation and in the thread of an actor.
   */
  readonly isolate: Isolate | undefined
  nextNumber(): number
  /** Notes that a full mailbox of this type of actors has refused or dropped a message. */
  overflowed(type: string): void
  /** The beginning of the present turn of the event loop, in whole milliseconds, modulo 2^32. */
  turnTime(): number
  /** Counts a step of work. True if processes have run for so long that the event loop needs a turn. */
  mustYield(): boolean
  /** Records how long a handler of this type of actors took. */
  timed(type: string, duration: Millis): void
  /** Lets the process run soon. */
  schedule(process: Process): void
  /**
   * Calls `process.announceEnd()` once the present signal has been handled.
   *
   * @param hasRun false if the process has failed in its start
   */
  ended(process: Process, hasRun: boolean): void
}

/** The counters of a type of processes. Messages and crashes are those of its ended processes. */
export interface Tally {
  handled: number
  crashes: number
  /** The `turnTime` in which a handler of the type was last timed. */
  timedIn: number
}

/** The facts that all processes of one definition share. */
export interface ProcessKind {
  readonly tally: Tally
  readonly home: Home
  /** The name of the definition of these processes. */
  readonly type: string
  readonly protocol: Protocol
  readonly mailbox: MailboxRules
}

/** The state of a process. `idle`: it runs as soon as a message comes. `busy`: its code runs, or waits for a promise. */
type Phase = 'starting' | 'idle' | 'scheduled' | 'busy' | 'ended'

/**
 * Invariant: once a process has ended it has no links, monitors, timers or messages, and nothing that it does reaches
 * others.
 */
export abstract class Process implements Target {
  readonly #kind: ProcessKind
  /** The number of the process in its program. Later processes have higher numbers. */
  readonly number: number
  /** The process that started this one with a link. An ended process drops it, so that its ancestors can be freed. */
  parent: Target | undefined
  readonly mailbox: Mailbox = new Mailbox()
  phase: Phase = 'starting'
  trapsExits = false
  /** Whether the process waits for a child to start, and can answer nobody meanwhile. */
  isStartingChild = false
  reference: object | undefined = undefined
  /** The registered name. */
  name: string | undefined = undefined
  /** How often its supervisor has started this process again. */
  restarts = 0
  /** Why the process has ended; meaningful only after the end. */
  reason: ExitReason = undefined
  #links: Set<Target> | undefined = undefined
  /** The monitors by which others watch this process. */
  #monitors: Set<Monitor> | undefined = undefined
  /** The monitors by which this process watches others. */
  #watched: Set<Monitor> | undefined = undefined
  #timers: Set<Timer> | undefined = undefined
  #ending: AbortController | undefined = undefined

  constructor(kind: ProcessKind, parent: Target | undefined) {
    this.#kind = kind
    this.number = kind.home.nextNumber()
    this.parent = parent
  }

  get world(): Home {
    return this.#kind.home
  }

  get id(): string {
    return `${this.#kind.home.name}/${this.number}`
  }

  get type(): string {
    return this.#kind.type
  }

  get protocol(): Protocol {
    return this.#kind.protocol
  }

  /** An abort signal that aborts when the process has ended. */
  get signal(): AbortSignal {
    if (this.#ending === undefined) {
      this.#ending = new AbortController()
      if (this.phase === 'ended') this.#ending.abort(endedError(this, this.reason, 'failed'))
    }
    return this.#ending.signal
  }

  get hasEnded(): boolean {
    return this.phase === 'ended'
  }

  /** Whether the process has a clean-up that has not finished. */
  get owesCleanUp(): boolean {
    return false
  }

  /** Prepares the process for its first message. If this throws or rejects, the process has never run. */
  abstract start(input: unknown): unknown

  /** Called when the start has succeeded: from now on the process handles messages. */
  abstract started(): void

  /** Handles some messages, then returns. If it leaves messages, it schedules itself again. */
  abstract runSlice(): void

  /** Ends the open work of the subclass, such as calls without a reply. */
  protected abstract release(reason: ExitReason): void

  deliver(envelope: Envelope): void {
    if (this.phase === 'ended') {
      this.#return(envelope, 'noproc')
      return
    }
    const { mailbox } = this.#kind
    if (!envelope.isNotice && !this.mailbox.hasRoom(mailbox) && !this.#makeRoom(envelope)) return
    this.mailbox.push(envelope, this.#kind.home.turnTime())
    if (this.phase === 'idle') this.schedule()
  }

  /** Whether to time the next handler. One of each type in a turn is timed, because the clock takes as long as a cast. */
  protected takesTime(): boolean {
    const { home, tally } = this.#kind
    const turn = home.turnTime()
    if (tally.timedIn === turn) return false
    tally.timedIn = turn
    return true
  }

  schedule(): void {
    this.phase = 'scheduled'
    this.#kind.home.schedule(this)
  }

  exit(from: Target | undefined, reason: ExitReason): void {
    if (reason === 'kill') this.end('killed')
    else if (reason === 'normal' && from !== this && !this.trapsExits) return
    else this.#signal(from, reason)
  }

  /** Links this process to another one: if either ends, the other gets an exit signal. */
  link(other: Target): void {
    if (other === this || this.phase === 'ended') return
    this.#links ??= new Set()
    this.#links.add(other)
    other.addLink(this)
  }

  unlink(other: Target): void {
    if (this.#links?.delete(other) === true) other.removeLink(this)
  }

  unlinkAll(others: ReadonlySet<Target>): void {
    for (const other of this.#links ?? []) if (others.has(other)) this.unlink(other)
  }

  addLink(other: Target): void {
    if (this.phase === 'ended') {
      other.linkBroken(this, 'noproc')
      return
    }
    this.#links ??= new Set()
    this.#links.add(other)
  }

  removeLink(other: Target): void {
    this.#links?.delete(other)
  }

  linkBroken(other: Target, reason: ExitReason): void {
    if (this.#links?.delete(other) !== true) return
    if (reason !== 'normal' || this.trapsExits) this.#signal(other, reason)
  }

  /**
   * Watches another process. This process gets a notice when the other one has ended.
   *
   * @param target undefined if there is none with this name
   */
  monitor(target: Target | undefined, name?: string): Monitor {
    const monitor: Monitor = {
      target: target ?? this,
      down: (reason) => {
        if (this.#watched?.delete(monitor) === true)
          this.deliver(new Envelope(ENVELOPE.down, '', new DownSignal(monitor, { from: target, name, reason })))
      },
    }
    this.#watched ??= new Set()
    this.#watched.add(monitor)
    if (target === undefined) monitor.down('noproc')
    else target.addMonitor(monitor)
    return monitor
  }

  /**
   * Ends a monitor of this process.
   *
   * @param flush removes the notice from the mailbox too, if it has come already
   */
  demonitor(monitor: Monitor, flush: boolean): void {
    if (this.#watched?.delete(monitor) === true) monitor.target.removeMonitor(monitor)
    else if (flush) this.mailbox.take(({ content }) => content instanceof DownSignal && content.monitor === monitor)
  }

  addMonitor(monitor: Monitor): void {
    if (this.phase === 'ended') {
      monitor.down('noproc')
      return
    }
    this.#monitors ??= new Set()
    this.#monitors.add(monitor)
  }

  removeMonitor(monitor: Monitor): void {
    this.#monitors?.delete(monitor)
  }

  /** Runs `task` after `delay` milliseconds, unless the process has ended. */
  after(delay: number, task: () => void): Timer {
    const { clock, scheduler } = this.#kind.home
    const timer = scheduler.at(clock.now() + delay, () => {
      this.#timers?.delete(timer)
      task()
    })
    this.#timers ??= new Set()
    this.#timers.add(timer)
    return {
      cancel: () => {
        if (this.#timers?.delete(timer) === true) timer.cancel()
      },
    }
  }

  /** Ends the process at once, without clean-up. */
  end(reason: ExitReason): void {
    if (this.phase === 'ended') return
    const hasRun = this.phase !== 'starting'
    this.phase = 'ended'
    this.reason = readable(reason)
    const { home, tally } = this.#kind
    tally.handled += this.mailbox.removals
    if (!isOrderly(this.reason) && this.reason !== 'killed') tally.crashes++
    home.ended(this, hasRun)
  }

  /** Tells all linked and watching processes that this process has ended. */
  announceEnd(): void {
    const { reason } = this
    for (const timer of this.#timers ?? []) timer.cancel()
    this.#timers = undefined
    this.parent = undefined
    this.#ending?.abort(endedError(this, reason, 'failed'))
    this.release(reason)
    for (let envelope = this.mailbox.shift(); envelope !== undefined; envelope = this.mailbox.shift()) {
      this.#return(envelope, reason)
    }
    const links = this.#links
    this.#links = undefined
    for (const other of links ?? []) other.linkBroken(this, reason)
    for (const monitor of this.#watched ?? []) monitor.target.removeMonitor(monitor)
    this.#watched = undefined
    const monitors = this.#monitors
    this.#monitors = undefined
    for (const monitor of monitors ?? []) monitor.down(reason)
  }

  #signal(from: Target | undefined, reason: ExitReason): void {
    if (this.trapsExits) this.deliver(new Envelope(ENVELOPE.exit, '', new ExitSignal(from, reason)))
    else this.end(reason)
  }

  #makeRoom(envelope: Envelope): boolean {
    const { mailbox } = this.#kind
    if (mailbox.overflow === 'reject') {
      this.#drop(envelope)
      return false
    }
    while (!this.mailbox.hasRoom(mailbox)) {
      const oldest = this.mailbox.take((waiting) => !waiting.isNotice)
      if (oldest === undefined) break
      this.#drop(oldest)
    }
    return true
  }

  #drop(envelope: Envelope): void {
    this.#kind.home.overflowed(this.type)
    if (envelope instanceof ActorCall) envelope.fail(fullError(this))
    else this.#kind.home.discard(envelope, this, 'its mailbox is full')
  }

  /** Returns an error to the sender of a message that nobody will handle, because the process has ended. */
  #return(envelope: Envelope, reason: ExitReason): void {
    if (envelope instanceof ActorCall) envelope.fail(endedError(this, reason, 'failed', this.reason))
    else if (!envelope.isNotice) this.#kind.home.discard(envelope, this, 'it has ended')
  }
}

function fullError({ type, id }: Target): TroupeError {
  return new TroupeError(
    'OVERLOADED',
    `the mailbox of ${type} ${id} is full: send it fewer messages, or share the work among more actors`,
    { details: { actor: id } },
  )
}
