/** The entities that a program runs and calls. */

import { defined } from '../../../base/argument.ts'
import { CronTimes } from '../../../base/calendar/cron.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { pause, pauseUnlessAborted } from '../../../call/pause.ts'
import { outside } from '../../../contract/middleware/within.ts'
import type { EngineClock } from '../../data/engine-clock.ts'
import { checkKey } from '../../data/key.ts'
import type { MessageParts, Working } from '../../message/parts.ts'
import type { EntityCollection } from '../definition/collection.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { Instances } from '../owner/instances.ts'
import type { OwnedShard, Residents } from '../owner/owned-shard.ts'
import { EntityNetwork } from '../peer/network.ts'
import type { AsyncContexts } from '../run/context.ts'
import type { EntityRun } from '../run/run.ts'
import { StoredEntities } from './collection.ts'
import type { AnyHandle } from './handle.ts'
import { EntityRouter } from './router.ts'
import { TimerWorker } from './timer-worker.ts'

const MICROS = 1000
/** How often a draining program checks whether handlers still run. */
const DRAIN_STEP_MS: Millis = 10

export interface EntityParts extends MessageParts {
  /** Aborts when the driver closes. */
  readonly closed: AbortSignal
  readonly contexts: AsyncContexts
  readonly engineClock: EngineClock
}

/** The things that live in owned shards. Those of workflows are runs. */
export interface ResidentKind {
  /** The name under which the programs join each other. */
  readonly room: string
  readonly residentsOf: (shard: OwnedShard) => Residents
  /** Begins the workers of a definition that this program runs. */
  readonly begin: (router: EntityRouter) => void
}

const ENTITIES: ResidentKind = {
  room: 'entities',
  residentsOf: (shard) => new Instances(shard),
  begin: (router) => new TimerWorker(router.definition, router, router.parts).begin(),
}

export class Entities implements Working {
  readonly #kind: ResidentKind
  readonly #parts: EntityParts
  readonly #cronTimes = new CronTimes()
  readonly #routers = new Map<string, EntityRouter>()
  readonly #network: EntityNetwork
  #hasJoined = false

  /** @param definitions the entities that this program runs */
  constructor(parts: EntityParts, definitions: readonly EntityDefinition[], kind: ResidentKind = ENTITIES) {
    this.#parts = parts
    this.#kind = kind
    this.#network = new EntityNetwork({ ...parts, room: kind.room }, definitions, (name) => this.#routers.get(name))
    for (const definition of definitions) {
      const router = this.routerOf(definition)
      router.open().catch(() => {})
      // Begin in an empty context: the application may open its Troupe while it serves a request.
      parts.contexts.run(undefined, () => kind.begin(router))
      const ended = parts.hotReload?.add(`entity ${definition.name}`, () => {
        ended?.()
        return this.#resign(definition.name, router)
      })
    }
  }

  get isBusy(): boolean {
    return [...this.#routers.values()].some(({ isDone }) => !isDone)
  }

  handle(definition: EntityDefinition, id: string, run?: EntityRun): AnyHandle {
    checkKey(id)
    return this.routerOf(definition).handle(id, run)
  }

  collection(definition: EntityDefinition): EntityCollection {
    const router = this.routerOf(definition)
    return new StoredEntities(definition, router.parts, router)
  }

  /**
   * Hands the entities over to other programs, and waits until no handler runs. Without other programs, entities answer
   * until the Troupe closes, because workers may need them.
   */
  async drain({ timeout }: { readonly timeout: Millis }): Promise<void> {
    const { clock, closed } = this.#parts
    const end = clock.now() + timeout
    const routers = [...this.#routers.values()]
    for (const router of routers) router.ownership?.leave()
    while (routers.some(({ isDone }) => !isDone) && clock.now() < end && !closed.aborted)
      await pauseUnlessAborted(this.#parts, DRAIN_STEP_MS, closed)
  }

  giveBack(): void {
    for (const router of this.#routers.values()) {
      router.resign()
      router.ownership?.abandon(this.#parts.ending.reason)
    }
  }

  async close(): Promise<void> {
    for (const router of this.#routers.values()) router.close(this.#parts.closed.reason)
  }

  /** Leaves the entities of a definition to other programs, and from then on only calls them. */
  async #resign(name: string, router: EntityRouter): Promise<void> {
    router.resign()
    while (!router.isDone) await pause(this.#parts, DRAIN_STEP_MS, this.#parts.closed)
    this.#network.withdraw(name)
  }

  /** Joins the other programs, unless this one has done so. */
  join(): EntityNetwork {
    if (!this.#hasJoined) {
      outside(this.#parts, () => this.#network.join())
      this.#parts.workers.add(this)
    }
    this.#hasJoined = true
    return this.#network
  }

  /** Lets another definition take this name. Calls under way go on. */
  forget(name: string): void {
    this.#routers.delete(name)
  }

  routerOf(definition: EntityDefinition): EntityRouter {
    const present = this.#routers.get(definition.name)
    if (present !== undefined) {
      if (present.definition === definition) return present
      throw new TroupeError(
        'CONFLICT',
        `two definitions of entity '${definition.name}' are in use: share one definition`,
      )
    }
    const gate = this.#parts.definitions?.use({
      name: definition.map,
      consistency: 'strong',
      ...defined({ feed: definition.feed }),
    })
    const parts = {
      ...this.#parts,
      residentsOf: this.#kind.residentsOf,
      plainHandlers: new Map<string, boolean>(),
      gatedMaps: (gate?.driver() ?? this.#parts.driver).maps,
      nextTime: (cron: { readonly cron: string; readonly timeZone: string }, after: WallMillis) =>
        this.#next(cron, after),
      call: (called: EntityDefinition, id: string, run: EntityRun) => this.handle(called, id, run),
    }
    const router = outside(parts, () => new EntityRouter(definition, parts, this.#network))
    this.join()
    this.#routers.set(definition.name, router)
    return router
  }

  #next(cron: { readonly cron: string; readonly timeZone: string }, after: WallMillis): WallMillis | undefined {
    const [next] = this.#cronTimes.next(cron, after * MICROS, { fewest: 1, most: 1 })
    // A check displaces the cached time, and an expression with a next time needs none.
    if (next === undefined) this.#cronTimes.check(cron.cron, cron.timeZone)
    return next === undefined ? undefined : next / MICROS
  }
}
