/** `troupe.actors`: the calls for actors in the whole cluster. */

import type { Duration } from '../../base/duration.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { ProgramActors } from '../actor/inspect/census.ts'
import type { ActorRef, Handlers } from '../actor/process/actor-ref.ts'
import type { HandlersOf, Spawnable } from '../actor/process/definition.ts'
import type { SpawnOptions } from '../actor/process/spawn.ts'
import type { ActorGroup } from '../actor/remote/group.ts'
import type { ProgramInfo } from '../actor/remote/peers.ts'
import { NO_OPTIONS } from '../data/call.ts'
import type { Lock } from '../data/lock/lock.ts'
import type { MessageParts } from '../message/parts.ts'
import type { ActorParts } from './actor-parts.ts'

/**
 * The calls for actors in the whole cluster. `troupe.spawn` and `troupe.whereis` serve the actors of this program.
 *
 * @example
 * await troupe.actors.register('billing', await troupe.spawn(billing))
 */
export interface TroupeActors {
  /**
   * Describes the actors of this program and of all others in the cluster, without asking the actors: even while they
   * are busy. For people and tools.
   *
   * @example
   * for (const { actors } of await troupe.actors.list()) console.log(actors.filter(({ waiting }) => waiting > 1000))
   */
  list(options?: CallOptions<Duration>): Promise<readonly ProgramActors[]>

  /**
   * Finds actors in the whole cluster by their name or id. Several programs may each have an actor of this name, unless
   * it got the name from `register`. For people and tools.
   */
  find(name: string, options?: CallOptions<Duration>): Promise<readonly ActorRef[]>

  /**
   * Lets other programs of the cluster start actors of these definitions here, with `spawnOn`.
   *
   * @example
   * await troupe.actors.offer(counter)
   */
  offer(...definitions: readonly Spawnable[]): Promise<void>

  /**
   * Lists the other programs that share actors: nodes and clients that have called `troupe.spawn` or one of
   * these calls. The offers of a program that does not answer within a second may be incomplete.
   */
  programs(): Promise<readonly ProgramInfo[]>

  /**
   * Starts an actor in another program, which must `offer` a definition of this name. Otherwise this works like
   * `troupe.spawn`; if the program is out of reach, the call rejects with `UNREACHABLE`.
   *
   * @example
   * const [worker] = await troupe.actors.programs()
   * const far = await troupe.actors.spawnOn(worker.id, counter, { input: 1 })
   */
  spawnOn<Known extends Handlers, Input>(
    program: string,
    definition: Spawnable<Known, Input>,
    options?: SpawnOptions<Input>,
  ): Promise<ActorRef<Known>>

  /**
   * Gives an actor a name that no other actor of the cluster has, until it ends. Rejects with `CONFLICT` if another
   * actor has the name.
   *
   * `register` resolves with a lock: pass it as `fence` to writes that only the holder of the name may make. If this
   * program loses the cluster for 5 s, the actor ends with `LEASE_LOST`, because the name may then belong to another
   * one.
   *
   * @example
   * await troupe.actors.register('billing', await troupe.spawn(billing))
   */
  register(name: string, actor: ActorRef, options?: CallOptions<Duration>): Promise<Lock>

  /**
   * Finds the actor with this name in the whole cluster. Undefined if no running actor has it.
   *
   * @example
   * const found = await troupe.actors.lookup<typeof billing>('billing')
   */
  lookup<Definition extends Spawnable>(
    name: string,
    options?: CallOptions<Duration>,
  ): Promise<ActorRef<HandlersOf<Definition>> | undefined>

  /**
   * Returns a handle on a group of actors, which can be in all programs of the cluster. See {@link ActorGroup}.
   *
   * @example
   * await troupe.actors.group('room/7').broadcast({ text: 'hello' })
   */
  group<Message = unknown, Meta = unknown>(name: string): ActorGroup<Message, Meta>
}

export function actorCalls({ ending, hotReload }: MessageParts, actors: () => ActorParts): TroupeActors {
  // The casts to `never` leave it to the interface to say which calls and messages belong to a definition or a group.
  return {
    list: (options = NO_OPTIONS) => actors().survey.actors(options),
    find: (name, options = NO_OPTIONS) => actors().survey.find(name, options),
    async offer(...definitions) {
      ending.throwIfAborted()
      await actors().programs.offer(definitions)
    },
    async programs() {
      ending.throwIfAborted()
      return await actors().programs.list()
    },
    async spawnOn(program, definition, options = NO_OPTIONS) {
      ending.throwIfAborted()
      return (await actors().programs.spawn(program, definition as Spawnable, options)) as never
    },
    async register(name, actor, options = NO_OPTIONS) {
      ending.throwIfAborted()
      const replaced = hotReload?.replace(`registered ${name}`)
      if (replaced) await replaced
      return actors().names.register(name, actor, options)
    },
    lookup: (name, options = NO_OPTIONS) => actors().names.lookup(name, options) as never,
    group: (name) => actors().groups.group(name) as never,
  }
}
