/** The host drives the protocol cores of a node: one loop sends, writes and delivers for all replicas. */

import type { NodeId } from '../../../base/identity.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import type { Core, Ready, Written } from '../protocol/core.ts'

/** The core of a protocol such as Raft, with functions that carry out what the core asks for. */
export interface Hosted<Message, Request, Output, Write, Event> {
  readonly core: Core<Message, Request, Output, Write, Event>
  /** Passes the input that arrived during the turn of the event loop to the core. */
  prepare(now: Millis): void
  send(to: NodeId, message: Message): void
  stage(write: Write): void
  /** Called after `stage`, once the messages have left. The write must be in the log's next batch by the end of this call. */
  sent?(): void
  perform(output: Output, now: Millis): void
  observe(event: Event): void
  /**
   * Called when the disk has confirmed the core's writes up to a position. Returns whether the core has something to
   * do.
   */
  persisted(upTo: Written): boolean
  /** The position up to which the core's writes are in the log's next batch. */
  written(): Written
  /** Whether there are committed entries that have not been executed yet. */
  readonly isBehind: boolean
  /** Whether these entries are so many that they should not wait for more. Default: no. */
  readonly isFarBehind?: boolean
  /** Whether a caller waits for the result of executing the committed entries. */
  readonly isAwaited: boolean
  execute(): void
}

/**
 * The part of the write-ahead log that the host needs. A commit without staged writes marks how far the log is durable.
 */
export interface CommitLog {
  readonly isDirty: boolean
  /** See `LogRoom.claim`. */
  readonly room?: { claim(): boolean } | undefined
  commit(done: (error: Error | undefined) => void): void
}

export interface HostPorts extends TimePorts {
  readonly log: CommitLog
  /**
   * Sends everything that was queued during the turn of the event loop. Called before the disk is written, and again
   * after.
   */
  flush(): void
  /** Called when an invariant is broken or the disk has failed, so the node must stop. */
  fatal(error: unknown): void
}

/** How long the log may be idle before it gets a marker, which distinguishes a torn write from later damage. */
const IDLE_MS: Millis = 100
/** The time between two rounds that execute committed entries for which no caller waits. */
const LAZY_EXECUTION_MS: Millis = 25
/** For how many rounds a replica may gather such entries, so that its data is loaded into the processor's cache once. */
const LAZY_ROUNDS = 4

type Executing = Pick<Hosted<never, never, never, never, never>, 'isBehind' | 'execute'>

/** The writes that one commit of the log makes durable, and the messages that wait for it. */
interface Batch<Slot> {
  readonly number: number
  /** The writes in order. Each one names its replica, and how far that replica has written. */
  readonly written: { readonly slot: Slot; readonly upTo: Written }[]
  readonly held: (() => void)[]
}

/**
 * The host works in turns. In a turn every replica with new input produces its `Ready`; messages are sent; committed
 * entries are executed where a caller waits for the result, and a little later elsewhere; all new log entries go to
 * disk with one write and one sync. Messages that had to wait for the disk are sent once it confirms. Writes that
 * arrive during a commit gather for the next one: group commit over all groups, without a timer.
 */
export class Host<Message, Request, Output, Write, Event> {
  readonly #ports: HostPorts
  readonly #slots = new Set<Slot<Message, Request, Output, Write, Event>>()
  #dirty: Slot<Message, Request, Output, Write, Event>[] = []
  /** Replicas with committed entries for which a caller waits. They are executed once all messages are sent. */
  #awaited: Slot<Message, Request, Output, Write, Event>[] = []
  /** Replicas with committed entries that are executed a little later. */
  #behind: Slot<Message, Request, Output, Write, Event>[] = []
  #staging: Batch<Slot<Message, Request, Output, Write, Event>> = emptyBatch(1)
  #inFlight: Batch<Slot<Message, Request, Output, Write, Event>> | undefined
  #durable = 0
  #isCommitting = false
  /** When the present commit of the log began; undefined when there is none. */
  #committingSince: Millis | undefined
  /** When the log began its last commit. Unlike `#committingSince`, this leaves out the wait for room. */
  #syncingSince: Millis = 0
  /** The commits that have ended since `takeSyncs`. */
  #syncs = { count: 0, totalMs: 0, shortestMs: Infinity }
  #isScheduled = false
  #isRunning = false
  /**
   * Whether the disk has confirmed a commit in this turn of the event loop, so that held messages may have been sent.
   */
  #isConfirmed = false
  #isStopped = false
  #marker: Timer | undefined
  #lazyExecution: Timer | undefined

  constructor(ports: HostPorts) {
    this.#ports = ports
  }

  /** Starts to drive a core. The caller must call the returned function whenever it has passed the core some input. */
  add(hosted: Hosted<Message, Request, Output, Write, Event>): () => void {
    const slot = new Slot(hosted)
    this.#slots.add(slot)
    const touch = () => this.#touch(slot)
    touch()
    return touch
  }

  /** Stops driving a core, because its replica was stopped. */
  remove(hosted: Hosted<Message, Request, Output, Write, Event>): void {
    for (const slot of this.#slots) {
      if (slot.hosted !== hosted) continue
      slot.timer?.cancel()
      slot.isRemoved = true
      this.#slots.delete(slot)
    }
    this.#dirty = this.#dirty.filter(({ isRemoved }) => !isRemoved)
  }

  /** Stops the host: it drives no core, sends nothing and confirms nothing from now on. */
  stop(): void {
    this.#isStopped = true
    this.#marker?.cancel()
    this.#lazyExecution?.cancel()
    for (const slot of this.#slots) slot.timer?.cancel()
  }

  /** Whether a commit of the log has been in progress for longer than `forMs`. */
  hasStalled(forMs: Millis): boolean {
    return this.#committingSince !== undefined && this.#ports.clock.now() - this.#committingSince > forMs
  }

  /** Returns the shortest and the mean time of the log's commits since the last call, or else that of a running one. */
  takeSyncs(): readonly Millis[] {
    const { count, totalMs, shortestMs } = this.#syncs
    this.#syncs = { count: 0, totalMs: 0, shortestMs: Infinity }
    if (count > 0) return [shortestMs, totalMs / count]
    return this.#isCommitting ? [this.#ports.clock.now() - this.#syncingSince] : []
  }

  /**
   * Calls `task` once everything that the log has by now is committed: at once if it is already. Never, if the disk
   * fails.
   */
  whenCommitted(task: () => void): void {
    if (this.#ports.log.isDirty) {
      this.#staging.held.push(task)
      this.schedule()
    } else if (this.#isCommitting) this.#inFlight?.held.push(task)
    else task()
  }

  /** Makes the host run although no replica has input, so that queued messages are sent. */
  schedule(): void {
    if (this.#isScheduled || this.#isRunning || this.#isStopped) return
    this.#isScheduled = true
    this.#ports.scheduler.defer(() => {
      this.#isScheduled = false
      this.#turn()
    })
  }

  #touch(slot: Slot<Message, Request, Output, Write, Event>): void {
    if (slot.isDirty || slot.isRemoved) return
    slot.isDirty = true
    this.#dirty.push(slot)
    this.schedule()
  }

  #turn(): void {
    if (this.#isStopped || this.#isRunning) return
    this.#isRunning = true
    try {
      do {
        this.#isConfirmed = false
        const { written } = this.#staging
        const before = written.length
        this.#drain()
        this.#ports.flush()
        for (let at = before; at < written.length; at++) written[at]?.slot.hosted.sent?.()
        if (this.#awaited.length > 0) this.#executeAwaited()
        this.#commit()
      } while (!this.#isStopped && (this.#isConfirmed || this.#dirty.length > 0))
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#isRunning = false
    }
    this.#executeRest()
  }

  #drain(): void {
    const now = this.#ports.clock.now()
    while (this.#dirty.length > 0) {
      const dirty = this.#dirty
      this.#dirty = []
      for (const slot of dirty) {
        slot.isDirty = false
        // An event of another replica in this turn of the event loop can have removed this one.
        if (slot.isRemoved) continue
        slot.hosted.prepare(now)
        for (let ready = slot.hosted.core.takeReady(); ready !== undefined; ready = slot.hosted.core.takeReady()) {
          this.#fulfil(slot, ready, now)
        }
        this.#arm(slot)
        if (slot.hosted.isBehind) this.#planExecution(slot)
      }
    }
  }

  #fulfil(
    slot: Slot<Message, Request, Output, Write, Event>,
    ready: Ready<Message, Output, Write, Event>,
    now: Millis,
  ): void {
    const { hosted } = slot
    for (const { to, message } of ready.messages) hosted.send(to, message)
    if (ready.writes.length > 0) {
      for (const write of ready.writes) hosted.stage(write)
      slot.stagedIn = this.#staging.number
      this.#staging.written.push({ slot, upTo: hosted.written() })
    }
    if (ready.messagesAfterPersist.length > 0) this.#hold(slot, ready.messagesAfterPersist)
    for (const output of ready.outputs) hosted.perform(output, now)
    for (const event of ready.events) hosted.observe(event)
  }

  #planExecution(slot: Slot<Message, Request, Output, Write, Event>): void {
    if (slot.hosted.isAwaited) this.#awaited.push(slot)
    else if (slot.hosted.isFarBehind) this.#ports.scheduler.defer(() => this.#guard(() => execute(slot)))
    else if (!slot.isBehind) {
      slot.isBehind = true
      slot.rounds = 0
      this.#behind.push(slot)
    }
  }

  #executeAwaited(): void {
    const awaited = this.#awaited
    this.#awaited = []
    for (const slot of awaited) execute(slot)
    this.#ports.flush()
  }

  /**
   * Executes the remaining entries lazily: many entries at once cost less than a few in every turn of the event loop.
   */
  #executeRest(): void {
    if (this.#behind.length === 0 || this.#lazyExecution !== undefined || this.#isStopped) return
    this.#lazyExecution = this.#ports.scheduler.at(this.#ports.clock.now() + LAZY_EXECUTION_MS, () => {
      this.#lazyExecution = undefined
      this.#guard(() => this.#executeBehind())
    })
  }

  /** Lets the replicas take turns, so that each round is short. */
  #executeBehind(): void {
    const behind = this.#behind
    this.#behind = []
    for (const [at, slot] of behind.entries()) {
      slot.isBehind = ++slot.rounds < LAZY_ROUNDS && at * LAZY_ROUNDS >= behind.length
      if (slot.isBehind) this.#behind.push(slot)
      else execute(slot)
    }
    this.#executeRest()
  }

  /**
   * Keeps messages back until the disk confirms. The closure has only the messages, so that the payloads need not stay
   * in memory until then.
   */
  #hold(
    slot: Slot<Message, Request, Output, Write, Event>,
    messages: Ready<Message, Output, Write, Event>['messagesAfterPersist'],
  ): void {
    const leave = () => {
      for (const { to, message } of messages) slot.hosted.send(to, message)
    }
    // Send at once if the replica has no write of its own in progress, because it has nothing to wait for.
    if (slot.stagedIn <= this.#durable) leave()
    else if (slot.stagedIn === this.#staging.number) this.#staging.held.push(leave)
    else this.#inFlight?.held.push(leave)
  }

  #commit(): void {
    if (this.#isCommitting || !this.#ports.log.isDirty) return
    this.#startCommit()
  }

  #startCommit(): void {
    this.#syncingSince = this.#ports.clock.now()
    this.#committingSince ??= this.#syncingSince
    // Without room the writes wait, as for a slow disk. A later turn tries again.
    if (this.#ports.log.room?.claim() === false) {
      if (!this.#ports.log.isDirty) this.#committingSince = undefined
      return
    }
    this.#isCommitting = true
    const batch = this.#staging
    this.#inFlight = batch
    this.#staging = emptyBatch(batch.number + 1)
    // The log may also have writes that no replica waits for, such as the note of a compaction.
    const isMarker = !this.#ports.log.isDirty && batch.written.length + batch.held.length === 0
    this.#ports.log.commit((error) => {
      if (error === undefined) this.#guard(() => this.#committed(batch, isMarker))
      else if (!this.#isStopped) this.#fail(error)
    })
  }

  #committed(batch: Batch<Slot<Message, Request, Output, Write, Event>>, isMarker: boolean): void {
    this.#isCommitting = false
    this.#committingSince = undefined
    this.#inFlight = undefined
    this.#durable = batch.number
    const now = this.#ports.clock.now()
    const syncs = this.#syncs
    syncs.count++
    syncs.totalMs += now - this.#syncingSince
    syncs.shortestMs = Math.min(syncs.shortestMs, now - this.#syncingSince)
    if (!isMarker) this.#markWhenIdle(now)
    for (const leave of batch.held) leave()
    for (const { slot, upTo } of batch.written) {
      if (!slot.isRemoved && slot.hosted.persisted(upTo)) this.#touch(slot)
    }
    // If the log has called back at once, a turn is still running: `#turn` returns, and the flag makes that turn
    // continue.
    this.#isConfirmed = true
    this.#turn()
  }

  #markWhenIdle(now: Millis): void {
    this.#marker?.cancel()
    this.#marker = this.#ports.scheduler.at(now + IDLE_MS, () => {
      if (!this.#isCommitting) this.#guard(() => this.#startCommit())
    })
  }

  /**
   * Sets the one timer of a replica. The timer is only ever moved to an earlier time; when it fires too early, it is
   * set again.
   */
  #arm(slot: Slot<Message, Request, Output, Write, Event>): void {
    const wakeAt = slot.hosted.core.wakeAt
    if (wakeAt >= slot.timerAt) return
    slot.timer?.cancel()
    slot.timerAt = wakeAt
    slot.timer = this.#ports.scheduler.at(wakeAt, () => {
      slot.timerAt = Number.POSITIVE_INFINITY
      this.#guard(() => this.#wake(slot))
    })
  }

  #wake(slot: Slot<Message, Request, Output, Write, Event>): void {
    const now = this.#ports.clock.now()
    if (now >= slot.hosted.core.wakeAt && slot.hosted.core.wake(now)) this.#touch(slot)
    else this.#arm(slot)
  }

  /** Runs a task that no turn of the host calls, unless the host was stopped. If the task throws, the node stops. */
  #guard(task: () => void): void {
    if (this.#isStopped) return
    try {
      task()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    this.stop()
    this.#ports.fatal(error)
  }
}

class Slot<Message, Request, Output, Write, Event> {
  readonly hosted: Hosted<Message, Request, Output, Write, Event>
  isDirty = false
  isBehind = false
  /** How many rounds of lazy execution have begun since the replica fell behind. */
  rounds = 0
  isRemoved = false
  stagedIn = 0
  timer: Timer | undefined = undefined
  timerAt = Number.POSITIVE_INFINITY

  constructor(hosted: Hosted<Message, Request, Output, Write, Event>) {
    this.hosted = hosted
  }
}

/** Executes the committed entries of a replica, unless it was removed or has executed them meanwhile. */
function execute({ isRemoved, hosted }: { readonly isRemoved: boolean; readonly hosted: Executing }): void {
  if (!isRemoved && hosted.isBehind) hosted.execute()
}

function emptyBatch<Slot>(number: number): Batch<Slot> {
  return { number, written: [], held: [] }
}
