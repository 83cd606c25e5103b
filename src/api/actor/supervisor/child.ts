/** The children of a supervisor, as an application describes them. */

import { badArgument, checkChoice, checkFlag, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDurationOrInfinity, type Duration } from '../../../base/duration.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import { BLUEPRINT, type ProcessBody, type Spawnable } from '../process/definition.ts'
import type { SpawnOptions } from '../process/spawn.ts'

/**
 * When a child is started again after its end: always (`'permanent'`), only after a crash (`'transient'`), or never
 * (`'temporary'`). The reasons `'normal'`, `'shutdown'` and `['shutdown', detail]` are no crash.
 */
export type Restart = 'permanent' | 'transient' | 'temporary'

/** A child with options. */
export interface ChildOptions {
  /** The definition or function that the child runs. */
  readonly run: Spawnable | ProcessBody
  /** The name of the child within its supervisor. Default: the name of its definition. */
  readonly id?: string
  /** The argument of the child's start. */
  readonly input?: unknown
  /** A name by which `whereis` finds the child, or its key in a registry, even after a restart. */
  readonly name?: SpawnOptions<unknown>['name']
  /** When the child is started again after its end. Default `'permanent'`. */
  readonly restart?: Restart
  /**
   * How long the child may take to end when the supervisor asks it to; it is then killed. `'kill'` kills it at once,
   * without clean-up. Default `'5s'`, and Infinity for a supervisor.
   */
  readonly shutdown?: Duration | 'kill'
  /** Whether the end of this child can end the supervisor. See `autoShutdown`. Default false. */
  readonly significant?: boolean
}

/** A child: a definition, the function of a process, or one of them with options. */
export type Child = Spawnable | ProcessBody | ChildOptions

export interface ChildRules {
  readonly run: Spawnable | ProcessBody
  readonly id: string
  readonly input: unknown
  readonly name: SpawnOptions<unknown>['name'] | undefined
  readonly restart: Restart
  readonly shutdown: Millis | 'kill'
  readonly significant: boolean
  /** How often the child was started. */
  starts: number
  /** When the last start has succeeded. */
  startedAt: Millis
  /** How many restarts of the child have failed in a row. */
  failures: number
}

/** A child in the list of its supervisor. */
export interface ChildEntry extends ChildRules {
  /** The running child; undefined while the child does not run. */
  actor: ActorRef | undefined
  /** Whether the child's last start has failed and will be tried again. */
  isRestarting: boolean
  /** The timer until the next attempt to start the child. */
  retry: Timer | undefined
}

const CHILD_OPTIONS: ReadonlySet<string> = new Set(['run', 'id', 'input', 'name', 'restart', 'shutdown', 'significant'])
const RESTARTS: readonly Restart[] = ['permanent', 'transient', 'temporary']
const SHUTDOWN_MS: Millis = 5_000
/** The types of actors that have children, and may therefore take any time to end. */
const SUPERVISOR_TYPES: ReadonlySet<string> = new Set(['supervisor', 'dynamic-supervisor'])

/** Checks the description of a child and completes its options. */
export function childRules(child: Child): ChildRules {
  const options: ChildOptions = typeof child === 'object' && child !== null && 'run' in child ? child : { run: child }
  refuseUnknownOptions('a child', options, CHILD_OPTIONS)
  const { run } = options
  const isDefinition = typeof run === 'object' && run !== null && run[BLUEPRINT] !== undefined
  if (!isDefinition && typeof run !== 'function') throw badArgument('run', 'a definition or a function', run)
  const isSupervisor = isDefinition && 'kind' in run && SUPERVISOR_TYPES.has(String(run.kind))
  const {
    id = run.name === '' ? 'process' : run.name,
    restart = 'permanent',
    significant = false,
    shutdown: given = isSupervisor ? Number.POSITIVE_INFINITY : SHUTDOWN_MS,
  } = options
  if (typeof id !== 'string' || id === '') throw badArgument('id', 'a string that is not empty', id)
  checkChoice('restart', restart, RESTARTS)
  checkFlag('significant', significant)
  const shutdown = given === 'kill' ? given : checkedDurationOrInfinity('shutdown', given)
  const { input, name } = options
  return { run, id, input, name, restart, shutdown, significant, starts: 0, startedAt: 0, failures: 0 }
}
