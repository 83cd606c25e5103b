/** Registries: actors that find others by a key, with a value for each entry. */

import { badArgument, checkChoice, refuseUnknownOptions } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { ours } from '../../../call/caller-stack.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { Spawnable } from '../process/definition.ts'
import type { DownSignal } from '../process/notice.ts'
import { Process } from '../process/process.ts'
import { referenceTo, targetOf } from '../process/reference.ts'
import type { ActorMonitor } from '../process/self.ts'
import { type ActorDefinition, defineActor } from '../server/definition.ts'
import type { ActorSelf } from '../server/self.ts'

/** An entry of a registry: an actor under a key. */
export interface RegistryEntry {
  /** The actor that was registered. */
  readonly actor: ActorRef
  /** The value that was passed to `register`. */
  readonly value: unknown
}

/** The calls that a registry answers. */
export type RegistryCalls = {
  /**
   * Adds an actor under a key. In a registry with unique keys, the call rejects with `CONFLICT` if the key is taken.
   */
  readonly register: (self: never, key: string, actor: ActorRef, value?: unknown) => void
  /** Removes all entries of this actor under the key. */
  readonly unregister: (self: never, key: string, actor: ActorRef) => void
  /** Returns the entries of a key, oldest first. Actors that have ended are never among them. */
  readonly lookup: (self: never, key: string) => readonly RegistryEntry[]
  readonly keys: (self: never) => readonly string[]
}

/** The definition of a registry, made by {@link defineRegistry}. */
export interface RegistryDefinition extends Spawnable<RegistryCalls, undefined> {
  readonly kind: 'registry'
}

const OPTIONS: ReadonlySet<string> = new Set(['keys'])

/**
 * Defines a registry for the actors of one program. The registry is linked to the actors that it contains: they end if
 * the registry crashes, because nobody could find them any more.
 *
 * @example
 * const rooms = await troupe.spawn(defineRegistry('rooms', { keys: 'duplicate' }))
 * await rooms.call.register('lobby', member, { since: Date.now() })
 * for (const { actor } of await rooms.call.lookup('lobby')) actor.send('hello')
 */
export function defineRegistry(
  name: string,
  options: { readonly keys?: 'unique' | 'duplicate' } = {},
): RegistryDefinition {
  refuseUnknownOptions('defineRegistry', options, OPTIONS)
  const { keys = 'unique' } = options
  checkChoice('keys', keys, ['unique', 'duplicate'])
  const definition = defineActor(name, {
    state: (_: undefined, self: Self) => new Entries(self, keys === 'unique'),
    handlers: {
      register: (self, key: string, actor: ActorRef, value?: unknown) =>
        self.state.add(checkedKey(self, key), { actor: checkedActor(self, actor), value }),
      unregister: (self, key: string, actor: ActorRef) => self.state.remove(key, checkedActor(self, actor)),
      lookup: (self, key: string) => self.state.find(key),
      keys: (self) => self.state.keys(),
    },
    down: (self, signal: DownSignal) => self.state.forget(signal.from),
    // Traps exit signals, because the end of a registered actor must not end the registry.
    trapExits: true,
  })
  return { ...(definition as ActorDefinition<RegistryCalls, undefined>), kind: 'registry' }
}

type Self = ActorSelf<Entries>

/** The entries of one actor, and the monitor on it. */
interface Registered {
  readonly entries: Map<string, Set<RegistryEntry>>
  readonly monitor: ActorMonitor
}

class Entries {
  readonly #self: Self
  readonly #isUnique: boolean
  readonly #keys = new Map<string, Set<RegistryEntry>>()
  readonly #actors = new Map<ActorRef, Registered>()

  constructor(self: Self, isUnique: boolean) {
    this.#self = self
    this.#isUnique = isUnique
  }

  keys(): readonly string[] {
    return [...this.#keys.keys()].filter((key) => this.find(key).length > 0)
  }

  find(key: string): readonly RegistryEntry[] {
    // The notice of an actor's end may still wait behind this call.
    return [...(this.#keys.get(key) ?? [])].filter(({ actor }) => !hasEnded(actor))
  }

  add(key: string, entry: RegistryEntry): void {
    const [holder] = this.#isUnique ? this.find(key) : []
    if (holder !== undefined) this.#self.reject(ours(keyTaken(key, holder.actor)))
    addTo(this.#keys, key, entry)
    addTo(this.#registered(entry.actor).entries, key, entry)
  }

  remove(key: string, actor: ActorRef): void {
    const known = this.#actors.get(actor)
    if (known === undefined) return
    this.#drop(key, known.entries.get(key) ?? [])
    known.entries.delete(key)
    if (known.entries.size > 0) return
    this.#actors.delete(actor)
    known.monitor.stop()
    this.#self.unlink(actor)
  }

  /** Forgets the entries of an actor that has ended. */
  forget(actor: ActorRef | undefined): void {
    const known = actor === undefined ? undefined : this.#actors.get(actor)
    if (actor === undefined || known === undefined) return
    this.#actors.delete(actor)
    for (const [key, entries] of known.entries) this.#drop(key, entries)
  }

  #drop(key: string, dropped: Iterable<RegistryEntry>): void {
    const entries = this.#keys.get(key)
    for (const entry of dropped) entries?.delete(entry)
    if (entries?.size === 0) this.#keys.delete(key)
  }

  #registered(actor: ActorRef): Registered {
    let known = this.#actors.get(actor)
    if (known === undefined) {
      this.#self.link(actor)
      known = { entries: new Map(), monitor: this.#self.monitor(actor) }
      this.#actors.set(actor, known)
    }
    return known
  }
}

/**
 * Returns the reference of a registered actor. A wrong argument rejects only its call: an error would end the registry,
 * and with it all registered actors.
 */
function checkedActor(self: Self, actor: ActorRef): ActorRef {
  try {
    return referenceTo(targetOf(actor, 'actor'))
  } catch (error) {
    return self.reject(ours(error))
  }
}

function hasEnded(actor: ActorRef): boolean {
  const target = targetOf(actor, 'actor')
  return target instanceof Process && target.hasEnded
}

function checkedKey(self: Self, key: string): string {
  return typeof key === 'string' ? key : self.reject(ours(badArgument('key', 'a string', key)))
}

function addTo(entries: Map<string, Set<RegistryEntry>>, key: string, entry: RegistryEntry): void {
  entries.getOrInsert(key, new Set()).add(entry)
}

function keyTaken(key: string, actor: ActorRef): TroupeError {
  return new TroupeError(
    'CONFLICT',
    `the key '${key}' belongs to ${String(actor)}: stop that actor, or choose another key`,
    {
      details: { key, actor },
    },
  )
}
