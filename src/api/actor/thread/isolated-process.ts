/** An actor whose functions run in a thread of its own. To all others it is a process of this program. */

import { isTroupeError } from '../../../base/error.ts'
import { detached } from '../../../base/time.ts'
import type { Peers } from '../../../contract/contract.ts'
import { ActorCall } from '../process/call.ts'
import { ENVELOPE, Envelope } from '../process/envelope.ts'
import { Exit, type ExitReason } from '../process/exit-reason.ts'
import type { ExitSignal } from '../process/notice.ts'
import { type Isolation, Process, type ProcessKind } from '../process/process.ts'
import type { Program } from '../process/program.ts'
import { referenceTo, targetOf } from '../process/reference.ts'
import type { Target } from '../process/target.ts'
import { ActorPeers } from '../remote/peers.ts'
import { RemoteProcess } from '../remote/remote-process.ts'

/** The largest message between two threads. */
export const THREAD_MESSAGE_BYTES: number = 64 * 2 ** 20

/** A thread that runs an isolated actor. It has imported the actor's module, and this program is its only peer. */
export interface ActorThread {
  readonly peers: Peers
  /** Ends the thread, even if its code never returns. */
  terminate(): void
}

export interface ThreadTask {
  /** The URL of the module that exports the definition. */
  readonly module: string
  /** The name of the definition. */
  readonly actor: string
  /** The name of the thread's own program. The ids of its actors begin with it. */
  readonly program: string
}

/**
 * Starts a thread for an actor.
 *
 * @param ended called once if the thread ends before `terminate`
 */
export type StartThread = (task: ThreadTask, ended: (reason: ExitReason) => void) => ActorThread

export class IsolatedProcess extends Process {
  readonly #module: string
  readonly #startThread: StartThread
  #thread: ActorThread | undefined = undefined
  #programs: ActorPeers | undefined = undefined
  #actor: Target | undefined = undefined

  constructor(
    kind: ProcessKind,
    parent: Target | undefined,
    { module, trapExits }: Isolation,
    startThread: StartThread,
  ) {
    super(kind, parent)
    this.trapsExits = trapExits
    this.#module = module
    this.#startThread = startThread
  }

  async start(input: unknown): Promise<void> {
    const task = { module: this.#module, actor: this.type, program: this.id }
    const thread = detached(this.world.scheduler, () => this.#startThread(task, (reason) => this.end(reason)))
    this.#thread = thread
    const programs = new ActorPeers(this.world as Program, () => thread.peers, THREAD_MESSAGE_BYTES)
    this.#programs = programs
    try {
      const started = await programs.spawn(this.id, { name: this.type }, { input }, Number.POSITIVE_INFINITY)
      const actor = targetOf(started, 'actor')
      // References to the actor in the thread are references to this process.
      actor.reference = referenceTo(this)
      if (actor instanceof RemoteProcess) actor.knownAs = this.id
      actor.addMonitor({ target: actor, down: (reason) => this.end(reason) })
      this.#actor = actor
    } catch (thrown) {
      throw isTroupeError(thrown, 'ACTOR_ENDED') ? new Exit(thrown.details.reason) : thrown
    }
  }

  override deliver(envelope: Envelope): void {
    if (this.phase === 'starting' && !envelope.isNotice && this.#programs !== undefined)
      envelope.content = this.#programs.copyIfPossible(envelope.content)
    super.deliver(envelope)
  }

  /** Passes a message on at once, which copies it before its sender can change it. */
  override schedule(): void {
    this.runSlice()
  }

  started(): void {
    this.runSlice()
  }

  /** Does nothing after the start. Messages wait here only while the thread starts, and then in the thread. */
  runSlice(): void {
    this.phase = 'idle'
    for (let envelope = this.mailbox.shift(); envelope !== undefined; envelope = this.mailbox.shift())
      this.#forward(envelope)
  }

  protected release(reason: ExitReason): void {
    this.#programs?.leave(reason)
    this.#thread?.terminate()
  }

  #forward(envelope: Envelope): void {
    if (envelope.kind !== ENVELOPE.exit) {
      // Skip a call whose caller has given up while the thread started.
      if (!(envelope instanceof ActorCall && envelope.isSettled)) this.#actor?.deliver(envelope)
      return
    }
    const signal = envelope.content as ExitSignal
    const { from, reason } = signal
    // The exit signal of the actor's parent lets the actor clean up and end. The thread does not know the parent.
    if (this.parent !== undefined && signal.isFrom(this.parent))
      this.#actor?.deliver(new Envelope(ENVELOPE.stop, '', reason))
    else this.#actor?.exit(from === undefined ? undefined : targetOf(from, 'from'), reason)
  }
}
