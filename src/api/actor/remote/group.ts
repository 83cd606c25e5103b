/** Declares groups of actors, and keeps the members of one group as this program knows them. */

import type { Duration } from '../../../base/duration.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { Target } from '../process/target.ts'

/** A membership of an actor in a group. An actor that has joined several times has several memberships. */
export interface GroupMember<Meta = unknown> {
  /** The actor that is in the group. */
  readonly actor: ActorRef
  /** A copy of the value that `join` or `update` has set for the member. */
  readonly meta: Meta
}

/** An item of a group's `watch`: first all members, then each change. */
export type GroupChange<Meta = unknown> =
  | { readonly type: 'members'; readonly members: readonly GroupMember<Meta>[] }
  | { readonly type: 'joined' | 'left' | 'updated'; readonly member: GroupMember<Meta> }

/** One membership of an actor. It ends with the actor. */
export interface GroupMembership<Meta = unknown> {
  /** Replaces the `meta` of this membership. */
  update(meta: Meta): void
  leave(): void
}

/**
 * A group of actors in the whole cluster, under a name that all programs know. Use it to send one message to many
 * actors, and to see who is there.
 *
 * Programs tell each other about their members directly. So a member that has just joined may miss a message, and
 * during a failure of the network each side sees only its own members.
 */
export interface ActorGroup<Message = unknown, Meta = unknown> {
  /** The name of the group. */
  readonly name: string
  /** Adds an actor to the group, with any value that others should know about the actor. */
  join(actor: ActorRef, options?: { readonly meta?: Meta }): Promise<GroupMembership<Meta>>
  /** Returns all members of the group, those of this program first. */
  members(options?: CallOptions<Duration>): Promise<readonly GroupMember<Meta>[]>
  /** Returns one member of the group, in turn: of this program if there is any. Undefined if the group is empty. */
  pick(options?: CallOptions<Duration>): Promise<ActorRef | undefined>
  /**
   * Sends a message to all members, as `actor.send` does. Each actor gets the message once, however often it has
   * joined. The message crosses the network once for each program that has members.
   */
  broadcast(message: Message, options?: { readonly except?: ActorRef }): Promise<void>
  /**
   * Yields all members, then each change, without a gap. A loop that is more than 10,000 changes behind gets all
   * members anew. The loop ends when the Troupe closes, and throws the signal's reason when `signal` aborts.
   *
   * @example
   * for await (const change of troupe.actors.group('room/7').watch({ signal })) show(change)
   */
  watch(options?: { readonly signal?: AbortSignal }): AsyncIterable<GroupChange<Meta>>
}

/** A membership in a group, as the programs describe it to each other. */
export interface Entry extends GroupMember {
  /** Distinguishes this membership from others of the same program. */
  readonly id: number
  /** The version of the membership, which grows when `meta` is replaced. */
  readonly version: number
  readonly group: string
  /** The name of the program that has added the member; undefined for this program. */
  readonly program: string | undefined
}

/** The members of one group. */
export class GroupMembers {
  /** Members of this program, by the number of the membership. */
  readonly own: Map<number, Entry> = new Map()
  /** Members of other programs, by the program's name. Programs without members are removed. */
  readonly others: Map<string, Map<number, Entry>> = new Map()
  /** The actors that this program has added, with the number of their memberships. */
  readonly targets: Map<Target, number> = new Map()
  readonly watchers: Set<(change: GroupChange) => void> = new Set()
  #cursor = 0

  get isUnused(): boolean {
    return this.own.size === 0 && this.others.size === 0 && this.watchers.size === 0
  }

  list(): GroupMember[] {
    const others = [...this.others.values()].flatMap((entries) => [...entries.values()])
    return [...this.own.values(), ...others].map(({ actor, meta }) => ({ actor, meta }))
  }

  pick(): ActorRef | undefined {
    const near = [...this.own.values()]
    const candidates = near.length > 0 ? near : this.list()
    this.#cursor++
    return candidates[this.#cursor % candidates.length]?.actor
  }

  /** Adds a membership, or replaces an older version of it. */
  put(entry: Entry): void {
    const { program, id, actor, meta } = entry
    const entries = program === undefined ? this.own : (this.others.get(program) ?? new Map<number, Entry>())
    if (program !== undefined) this.others.set(program, entries)
    const former = entries.get(id)
    if (former?.version === entry.version) return
    entries.set(id, entry)
    this.#tell({ type: former === undefined ? 'joined' : 'updated', member: { actor, meta } })
  }

  remove({ program, id }: Pick<Entry, 'program' | 'id'>): void {
    const entries = program === undefined ? this.own : this.others.get(program)
    const entry = entries?.get(id)
    if (entries === undefined || entry === undefined) return
    entries.delete(id)
    if (program !== undefined && entries.size === 0) this.others.delete(program)
    this.#tell({ type: 'left', member: { actor: entry.actor, meta: entry.meta } })
  }

  #tell(change: GroupChange): void {
    for (const watcher of this.watchers) watcher(change)
  }
}
