/**
 * Knows the members of all groups. Each program tells the others about the actors that it has added, and lists them when
 * it meets a program.
 */

import { refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { Feed } from '../../../call/feed.ts'
import { publicCalls } from '../../../call/public-call.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { CALL_OPTIONS, checkedCall, checkSignal, NO_OPTIONS } from '../../data/call.ts'
import { checkName } from '../../data/name.ts'
import { endOfCall, within } from '../../data/waiting.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import { ENVELOPE, Envelope } from '../process/envelope.ts'
import { targetOf } from '../process/reference.ts'
import type { Monitor, Target } from '../process/target.ts'
import type { Connection } from './connection.ts'
import { type ActorGroup, type Entry, type GroupChange, GroupMembers, type GroupMembership } from './group.ts'
import type { ActorPeers, Observer } from './peers.ts'
import { SIGNAL } from './signal.ts'

/**
 * How long the members of a lost program stay, in case only its connection was lost. A program that closes says
 * goodbye, so its members leave at once.
 */
const GRACE_MS: Millis = 1000
/** How long a program waits for the lists of others when it asks for members the first time. */
const LISTING_MS: Millis = 2000
/** The most bytes of a member's `meta`. */
const META_BYTES = 16 * 1024
/** How many memberships one message lists. A message has room for 1 MiB. */
const ROWS = 50
/** How many changes a watch may be behind. If it is more, it gets the list of all members anew. */
const CHANGES_LIMIT = 10_000
/** The receiver of a lost broadcast, for the log. The names of groups may be private. */
const GROUP = { type: 'group' }

/**
 * A row of a message about group members: `[id, version, group, actor, meta]`, or `[id, group]` for a membership that
 * has ended.
 */
type Row = readonly [number, number, string, ActorRef, unknown] | readonly [number, string]

/**
 * The messages in which programs describe their group members. `changes` come as they happen. A `list` has all
 * memberships of the sender; those that it lacks have ended.
 */
type News =
  | readonly ['changes', readonly Row[]]
  | readonly ['list', readonly Row[], isFirst: boolean, isLast: boolean]
  | readonly ['broadcast', group: string, message: unknown, except: ActorRef | undefined]

/** Another program. */
interface Far {
  connection: Connection | undefined
  /** The group of each membership of the other program, by the id of the membership. */
  readonly groups: Map<number, string>
  /** Known memberships that the list being received has not named yet. */
  unnamed: Set<number>
  isListed: boolean
  /** A timer that runs while the other program is lost, and then ends its memberships. */
  grace: Timer | undefined
}

export class ActorGroups implements Observer {
  readonly #programs: ActorPeers
  readonly #closing: AbortSignal
  readonly #groups = new Map<string, GroupMembers>()
  readonly #fars = new Map<string, Far>()
  #listing: Promise<void> | undefined
  #isReady = false
  /** Called when another program has listed its members, or was lost. */
  #listed: () => void = () => {}
  /** The changes of this turn of the event loop, which are sent together. */
  #changes: Row[] = []
  #told: Promise<void> | undefined
  #last = 0

  constructor(programs: ActorPeers, closing: AbortSignal) {
    this.#programs = programs
    this.#closing = closing
    programs.observer = this
    closing.addEventListener('abort', () => this.#close(), { once: true })
  }

  group(name: string): ActorGroup {
    checkName('the name of a group', name)
    return publicCalls<ActorGroup>({
      name,
      join: (actor, options = NO_OPTIONS) => this.#join(name, actor, options),
      members: async (options = NO_OPTIONS) => {
        await this.#ready(options)
        return this.#groups.get(name)?.list() ?? []
      },
      pick: async (options = NO_OPTIONS) => {
        await this.#ready(options)
        return this.#groups.get(name)?.pick()
      },
      broadcast: (message, options = NO_OPTIONS) => this.#broadcast(name, message, options),
      watch: (options = NO_OPTIONS) => ({ [Symbol.asyncIterator]: () => this.#watch(name, options) }),
    })
  }

  joined(connection: Connection): void {
    const far = this.#far(connection.program)
    far.grace?.cancel()
    far.grace = undefined
    far.connection = connection
    far.isListed = false
    const rows = [...this.#groups.values()].flatMap(({ own }) => Array.from(own.values(), rowOf))
    for (let at = 0; at === 0 || at < rows.length; at += ROWS) {
      const list: News = ['list', rows.slice(at, at + ROWS), at === 0, at + ROWS >= rows.length]
      connection.tell(SIGNAL.group, this.#programs.codec.encode(list))
    }
  }

  left({ program }: Connection): void {
    const far = this.#far(program)
    far.connection = undefined
    far.isListed = true
    this.#listed()
    const { world } = this.#programs
    far.grace = atDeadline(world, world.clock.now() + GRACE_MS, () => {
      for (const id of far.groups.keys()) this.#remove(program, id)
      this.#fars.delete(program)
    })
  }

  heard({ program }: Connection, news: unknown): void {
    const said = news as News
    if (said[0] === 'broadcast') {
      const [, group, message, except] = said
      this.#deliver(group, message, except)
    } else if (said[0] === 'changes') this.#learn(program, said[1])
    else if (said[0] === 'list') {
      const far = this.#far(program)
      if (said[2]) far.unnamed = new Set(far.groups.keys())
      this.#learn(program, said[1])
      if (!said[3]) return
      for (const id of far.unnamed) this.#remove(program, id)
      far.isListed = true
      this.#listed()
    }
  }

  async #join(group: string, actor: ActorRef, options: { readonly meta?: unknown }): Promise<GroupMembership<unknown>> {
    refuseUnknownOptions('group.join', options, new Set(['meta']))
    const target = targetOf(actor, 'actor')
    refuseWithin(target.world, '`group.join`')
    const meta = this.#copy(options.meta)
    await this.#programs.join()
    this.#closing.throwIfAborted()
    this.#last++
    let entry: Entry = { id: this.#last, version: 1, group, actor, meta, program: undefined }
    const { targets } = this.#put(entry)
    targets.set(target, (targets.get(target) ?? 0) + 1)
    const told = this.#changed(rowOf(entry))
    const monitor: Monitor = { target, down: () => this.#leave(entry, target) }
    target.addMonitor(monitor)
    await told
    return {
      update: (given) => {
        const copy = this.#copy(given)
        if (this.#groups.get(group)?.own.has(entry.id) !== true) return
        entry = { ...entry, version: entry.version + 1, meta: copy }
        this.#put(entry)
        void this.#changed(rowOf(entry))
      },
      leave: () => {
        target.removeMonitor(monitor)
        this.#leave(entry, target)
      },
    }
  }

  /** Checks and copies a `meta`. It is encoded again for each program that joins, when no caller could get an error. */
  #copy(meta: unknown): unknown {
    return this.#programs.copy(meta, META_BYTES)
  }

  #leave({ id, group }: Entry, target: Target): void {
    const members = this.#groups.get(group)
    if (members?.own.has(id) !== true) return
    const count = members.targets.get(target) ?? 0
    if (count > 1) members.targets.set(target, count - 1)
    else members.targets.delete(target)
    members.remove({ program: undefined, id })
    this.#tidy(group, members)
    void this.#changed([id, group])
  }

  /** Adds a change of membership, and resolves when the other programs have been told. */
  #changed(row: Row): Promise<void> {
    this.#changes.push(row)
    this.#told ??= new Promise((told) => {
      this.#programs.world.scheduler.defer(() => {
        this.#tellChanges()
        told()
      })
    })
    return this.#told
  }

  #tellChanges(): void {
    const changes = this.#changes
    this.#changes = []
    this.#told = undefined
    for (let at = 0; at < changes.length; at += ROWS)
      this.#programs.tell(SIGNAL.group, ['changes', changes.slice(at, at + ROWS)])
  }

  async #broadcast(group: string, message: unknown, options: { readonly except?: ActorRef }): Promise<void> {
    refuseUnknownOptions('group.broadcast', options, new Set(['except']))
    refuseWithin(this.#programs, '`group.broadcast`')
    const { except } = options
    if (except !== undefined) targetOf(except, 'except')
    // Send at once if possible, because the caller may change the message afterwards.
    const copy = this.#isReady ? message : this.#programs.copyIfPossible(message)
    if (!this.#isReady) await this.#ready(NO_OPTIONS)
    this.#tellChanges()
    const others = this.#groups.get(group)?.others
    if (others !== undefined && others.size > 0) {
      const content = this.#programs.codec.encode(['broadcast', group, copy, except] satisfies News)
      for (const program of others.keys()) {
        const connection = this.#fars.get(program)?.connection
        if (connection?.wire.hasRoom === true) connection.tell(SIGNAL.group, content)
        else this.#programs.world.discard(new Envelope(ENVELOPE.message, '', message), GROUP, lossOf(connection))
      }
    }
    this.#deliver(group, message, except)
  }

  /** Sends a message to the members that this program has added. */
  #deliver(group: string, message: unknown, except: ActorRef | undefined): void {
    const spared = except === undefined ? undefined : targetOf(except, 'except')
    for (const target of this.#groups.get(group)?.targets.keys() ?? []) {
      if (target !== spared) target.deliver(new Envelope(ENVELOPE.message, '', message))
    }
  }

  #watch(name: string, options: { readonly signal?: AbortSignal }): AsyncIterator<GroupChange, undefined> {
    refuseUnknownOptions('group.watch', options, new Set(['signal']))
    checkSignal(options.signal)
    const closing = this.#closing
    /** Whether the next item is the list of all members. */
    let isBehind = true
    let leave: (() => void) | undefined
    const changed = (change: GroupChange): void => {
      if (isBehind || closing.aborted) return
      feed.push(change)
      isBehind = feed.size > CHANGES_LIMIT
      if (isBehind) feed.drop(() => true)
    }
    const begin = (): void => {
      if (closing.aborted) return
      this.#membersOf(name).watchers.add(changed)
      const wake = (): void => feed.wake()
      leave = onAbort(closing, wake)
      this.#ready({ timeout: Number.POSITIVE_INFINITY }).then(wake, (error: unknown) => feed.fail(error))
    }
    const take = (): GroupChange | undefined => {
      if (closing.aborted) void feed.return()
      if (closing.aborted || !isBehind || !this.#isReady) return undefined
      isBehind = false
      return { type: 'members', members: this.#membersOf(name).list() }
    }
    const end = (): void => {
      leave?.()
      const members = this.#membersOf(name)
      members.watchers.delete(changed)
      this.#tidy(name, members)
    }
    const feed: Feed<GroupChange> = new Feed({ begin, take, end }, options.signal)
    return feed
  }

  /** Waits, at the first call only, until the other programs have listed their members. */
  async #ready(given: CallOptions<Duration>): Promise<void> {
    const options = checkedCall('group', given, CALL_OPTIONS)
    if (this.#isReady) return
    this.#listing ??= this.#list()
    const { world } = this.#programs
    await within(this.#listing, 'the search for other programs', endOfCall(world, options), world)
  }

  async #list(): Promise<void> {
    await this.#programs.join()
    const { world } = this.#programs
    await new Promise<void>((resolve) => {
      const timer = atDeadline(world, world.clock.now() + LISTING_MS, () => resolve())
      this.#listed = () => {
        if ([...this.#fars.values()].some(({ isListed }) => !isListed)) return
        timer.cancel()
        resolve()
      }
      this.#listed()
    })
    this.#listed = () => {}
    this.#isReady = true
  }

  #learn(program: string, rows: readonly Row[]): void {
    const far = this.#far(program)
    for (const row of rows) {
      const [id] = row
      far.unnamed.delete(id)
      if (row.length === 2) this.#remove(program, id)
      else {
        const [, version, group, actor, meta] = row
        far.groups.set(id, group)
        this.#put({ id, version, group, actor, meta, program })
      }
    }
  }

  #put(entry: Entry): GroupMembers {
    const members = this.#membersOf(entry.group)
    members.put(entry)
    return members
  }

  #remove(program: string, id: number): void {
    const groups = this.#far(program).groups
    const group = groups.get(id)
    const members = group === undefined ? undefined : this.#groups.get(group)
    groups.delete(id)
    if (group === undefined || members === undefined) return
    members.remove({ program, id })
    this.#tidy(group, members)
  }

  #membersOf(group: string): GroupMembers {
    return this.#groups.getOrInsertComputed(group, () => new GroupMembers())
  }

  #tidy(group: string, members: GroupMembers): void {
    if (members.isUnused && this.#groups.get(group) === members) this.#groups.delete(group)
  }

  #far(program: string): Far {
    return this.#fars.getOrInsertComputed(program, () => ({
      connection: undefined,
      groups: new Map(),
      unnamed: new Set(),
      isListed: false,
      grace: undefined,
    }))
  }

  #close(): void {
    for (const { grace } of this.#fars.values()) grace?.cancel()
    // One message says that all actors of this program end now, instead of one message for each.
    this.#programs.tell(SIGNAL.group, ['list', [], true, true] satisfies News)
  }
}

function lossOf(connection: Connection | undefined): string {
  return connection === undefined
    ? 'a program with members is out of reach'
    : 'too much data waits to be sent to a program with members'
}

function rowOf({ id, version, group, actor, meta }: Entry): Row {
  return [id, version, group, actor, meta]
}
