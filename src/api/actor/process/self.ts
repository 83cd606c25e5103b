/** `self`, the first parameter of every actor's functions: the methods that all kinds of actors share. */

import { badArgument, checkFlag } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { publicCall } from '../../../call/public-call.ts'
import type { ActorRef, Handlers } from './actor-ref.ts'
import type { ProcessBody, Spawnable } from './definition.ts'
import { Exit, type ExitReason } from './exit-reason.ts'
import { Process } from './process.ts'
import type { Program } from './program.ts'
import { referenceTo, targetOf } from './reference.ts'
import { blueprintOf, nameTaken, type SpawnOptions, spawn } from './spawn.ts'
import { endedError, type Monitor } from './target.ts'

/** A monitor that an actor has on another one. */
export interface ActorMonitor {
  /**
   * Ends the monitor. With `flush: true` the monitor's notice is also removed from the mailbox, if it has come already.
   */
  stop(options?: { readonly flush?: boolean }): void
}

/**
 * The actor itself, for its own code. Once the actor has ended, every method and every change of the state fails with
 * `ACTOR_ENDED`: JavaScript cannot stop a function that still runs, so this stops it from having an effect.
 */
export class Self {
  readonly #process: Process

  /** @internal */
  constructor(process: Process) {
    this.#process = process
  }

  /** @internal */
  static processOf(self: Self): Process {
    return self.#process
  }

  /** The reference by which others reach this actor. */
  get ref(): ActorRef {
    return referenceTo(this.#process)
  }

  /** Aborts when this actor has ended. Pass it to everything that the actor waits for. */
  get signal(): AbortSignal {
    return this.#process.signal
  }

  /** Whether exit signals come as notices instead of ending this actor. The signal `'kill'` ends it all the same. */
  get trapExits(): boolean {
    return this.#process.trapsExits
  }

  set trapExits(value: boolean) {
    checkFlag('trapExits', value)
    this.alive().trapsExits = value
  }

  /**
   * Starts another actor, which is linked to this one unless `link` is false: if one of the two crashes, the other gets
   * an exit signal. A normal end of one does not end the other.
   */
  spawn<Known extends Handlers, Input>(
    definition: Spawnable<Known, Input> | ProcessBody,
    options: SpawnOptions<Input> = {},
  ): Promise<ActorRef<Known>> {
    const parent = this.alive()
    const blueprint = blueprintOf(this.#program(), definition as Spawnable | ProcessBody)
    return publicCall(
      (given: SpawnOptions<Input>) => spawn(this.#program(), blueprint, given, parent),
      'handler',
    )(options) as Promise<ActorRef<Known>>
  }

  /**
   * Links this actor with another one: if one of the two crashes, the other gets an exit signal. If the other actor has
   * ended already, this throws `ACTOR_ENDED`. An exit signal with the reason `'noproc'` comes instead if this actor traps
   * exits, or if the other one was in another program.
   */
  link(actor: ActorRef): void {
    const process = this.alive()
    const target = targetOf(actor, 'actor')
    if (!process.trapsExits && target instanceof Process && target.hasEnded)
      throw endedError(target, 'noproc', 'failed')
    process.link(target)
  }

  /** Removes the link with another actor, whichever side made it. */
  unlink(actor: ActorRef): void {
    this.alive().unlink(targetOf(actor, 'actor'))
  }

  /**
   * Watches another actor: its end brings exactly one notice, with the reason. `'noproc'` means that it is already
   * gone. `'noconnection'` means that its program is out of reach. With a name instead of a reference, `monitor` watches
   * the actor that has this name now.
   */
  monitor(actor: ActorRef | string): ActorMonitor {
    const process = this.alive()
    const isNamed = typeof actor === 'string'
    const target = isNamed ? this.#program().find(actor) : targetOf(actor, 'actor')
    const monitor: Monitor = process.monitor(target, isNamed ? actor : undefined)
    return { stop: ({ flush = false } = {}) => process.demonitor(monitor, flush) }
  }

  /** Sends an exit signal in the name of this actor. See {@link ActorRef.exit}. */
  sendExit(actor: ActorRef, reason: ExitReason): void {
    targetOf(actor, 'actor').exit(this.alive(), reason)
  }

  /** Gives this actor a name, by which `whereis` finds the actor until it ends. An actor has at most one name. */
  register(name: string): void {
    const process = this.alive()
    if (typeof name !== 'string' || name === '') throw badArgument('name', 'a string that is not empty', name)
    if (process.name !== undefined) throw nameTaken(process.name, process)
    const holder = this.#program().register(name, process)
    if (holder !== process) throw nameTaken(name, holder)
  }

  /** The time of the program's clock in monotonic milliseconds: in a simulation, virtual time. */
  now(): Millis {
    return this.#process.world.clock.now()
  }

  /** Frees a name, whichever actor of this program has it. */
  unregister(name: string): void {
    this.alive()
    if (!this.#program().unregister(name))
      throw new TroupeError(
        'CONFLICT',
        `no actor of this program has the name '${name}': free only a name that \`whereis\` finds`,
        {
          details: { name },
        },
      )
  }

  /** Sends a message after `delay`, unless this actor has ended by then. */
  sendAfter(delay: Duration, actor: ActorRef, message: unknown): Timer {
    const delayMs = checkedDuration('delay', delay)
    targetOf(actor, 'actor')
    return this.alive().after(delayMs, () => actor.send(message))
  }

  /** Leaves the present function and ends this actor with `reason`, after its clean-up. */
  exit(reason: ExitReason): never {
    this.alive()
    throw new Exit(reason)
  }

  #program(): Program {
    // The cast is safe, because only programs create processes.
    return this.#process.world as Program
  }

  /** @internal */
  protected alive(): Process {
    const process = this.#process
    if (!process.hasEnded) return process
    throw new TroupeError(
      'ACTOR_ENDED',
      `${process.type} ${process.id} has ended, but its code still runs and uses \`self\`: stop all work of an actor when \`self.signal\` aborts`,
      { details: { reason: process.reason, actor: process.id } },
    )
  }
}
