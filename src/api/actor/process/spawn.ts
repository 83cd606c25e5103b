import { badArgument, checkFlag, refuseUnknownOptions } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { isPromise } from '../../data/waiting.ts'
import type { ActorRef } from './actor-ref.ts'
import { BLUEPRINT, type Blueprint, type ProcessBody, type Spawnable } from './definition.ts'
import { Exit, type ExitReason, readable, reasonOf } from './exit-reason.ts'
import { Process } from './process.ts'
import type { Program } from './program.ts'
import { referenceTo } from './reference.ts'
import { endedError, type Monitor, type Target } from './target.ts'

/** A key in a registry, which an actor takes before its start as if it were its name. */
export interface RegistryKey {
  readonly registry: ActorRef<{
    readonly register: (self: never, key: string, actor: ActorRef, value?: unknown) => void
  }>
  readonly key: string
  readonly value?: unknown
}

/** Options of `spawn`. */
export interface SpawnOptions<Input> {
  /** The argument that the actor's first function gets. */
  readonly input?: Input
  /**
   * A name by which `whereis` finds the actor in this program, or a key by which a registry finds it. The name or key
   * becomes free when the actor ends.
   */
  readonly name?: string | RegistryKey
  /**
   * Whether the new actor and the actor that starts it are linked: they end together, unless one of them ends normally.
   * Default true in `self.spawn`. An actor that `troupe.spawn` starts has no link.
   */
  readonly link?: boolean
}

const SPAWN_OPTIONS: ReadonlySet<string> = new Set(['input', 'name', 'link'])

/** Finds the blueprint of a definition or of the function of a process. */
export function blueprintOf(program: Program, given: Spawnable | ProcessBody): Blueprint {
  if (typeof given === 'function') return program.plainBlueprint(given)
  const blueprint =
    typeof given === 'object' && given !== null ? (given[BLUEPRINT] as Blueprint | undefined) : undefined
  if (blueprint !== undefined) return blueprint
  throw badArgument('definition', 'a definition, such as `defineActor` returns it, or an async function', given)
}

/**
 * Starts a process and resolves when its start has succeeded. It rejects with the error of the start, with
 * `ACTOR_ENDED` if the process ends meanwhile, and with `CONFLICT` if the name is taken.
 */
export function spawn(
  program: Program,
  blueprint: Blueprint,
  options: SpawnOptions<unknown>,
  parent: Process | undefined,
): Promise<ActorRef> {
  refuseUnknownOptions('spawn', options, SPAWN_OPTIONS)
  const { name, link = parent !== undefined } = options
  if (name !== undefined) checkActorName(name)
  checkFlag('link', link)
  const holder = typeof name === 'string' ? program.find(name) : undefined
  if (typeof name === 'string' && holder !== undefined) {
    const error = nameTaken(name, holder)
    program.observer.notStarted(blueprint.type, error)
    return Promise.reject(error)
  }
  const process = blueprint.create(program.kindOf(blueprint), link ? parent : undefined)
  if (typeof name === 'object') return registered(process, name).then(() => start(process, options, parent))
  return start(process, options, parent)
}

function checkActorName(name: string | RegistryKey): void {
  const isValid = typeof name === 'string' ? name !== '' : name?.registry?.call !== undefined
  if (!isValid) throw badArgument('name', 'a string that is not empty, or `{ registry, key }`', name)
}

/** Registers the process under the key, and resolves when the process has the key. */
async function registered(process: Process, { registry, key, value }: RegistryKey): Promise<void> {
  try {
    await registry.call.register(key, referenceTo(process), value)
    const { parent } = process
    const ended = [process, parent].find((each) => each instanceof Process && each.hasEnded)
    if (ended !== undefined) throw endedError(ended, 'noproc', 'failed')
  } catch (error) {
    throw refuseStart(process, error)
  }
}

function start(
  process: Process,
  { input, name, link }: SpawnOptions<unknown>,
  parent: Process | undefined,
): Promise<ActorRef> {
  const program = process.world as Program
  program.add(process)
  if (typeof name === 'string') program.register(name, process)
  if (link !== false) parent?.link(process)
  try {
    const starting = program.start(process, input)
    if (isPromise(starting)) return whenStarted(process, starting)
  } catch (thrown) {
    return Promise.reject(refuseStart(process, thrown))
  }
  if (process.hasEnded) return Promise.reject(refuseStart(process, asThrown(process.reason)))
  process.started()
  return Promise.resolve(referenceTo(process))
}

function whenStarted(process: Process, starting: PromiseLike<unknown>): Promise<ActorRef> {
  return new Promise((resolve, reject) => {
    const monitor: Monitor = {
      target: process,
      down: (reason) => reject(refuseStart(process, asThrown(reason))),
    }
    process.addMonitor(monitor)
    starting.then(
      () => {
        if (process.hasEnded) return
        process.removeMonitor(monitor)
        process.started()
        resolve(referenceTo(process))
      },
      (thrown: unknown) => {
        process.removeMonitor(monitor)
        reject(refuseStart(process, thrown))
      },
    )
  })
}

/** Turns the end of a process during its start into an error, as if the start had thrown it. */
function asThrown(reason: ExitReason): Error {
  return reason instanceof Error ? reason : new Exit(reason)
}

/** Ends a process whose start has failed, and returns the error for its starter. */
function refuseStart(process: Process, thrown: unknown): unknown {
  const program = process.world as Program
  const reason = reasonOf(thrown)
  // A start that ends with `ignore` is no failure, so linked processes go on.
  process.end(reason === 'ignore' ? 'normal' : reason)
  program.observer.notStarted(process.type, reason)
  return readable(thrown) instanceof Exit ? endedError(process, reason, 'failed') : reason
}

export function nameTaken(name: string, holder: Target): TroupeError {
  return new TroupeError(
    'CONFLICT',
    `the name '${name}' belongs to ${holder.type} ${holder.id}: stop that actor, or choose another name`,
    {
      details: { name, actor: referenceTo(holder) },
    },
  )
}
