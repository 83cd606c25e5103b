/**
 * The workflows that a program executes and calls. Their shards are owned and reached as those of entities are, so each
 * workflow has the definition of an entity whose residents are its runs.
 */

import { checkIntegerOrInfinity } from '../../../base/argument.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { CALL_OPTIONS, callOf, checkedCall, NO_OPTIONS } from '../../data/call.ts'
import { checkDefinition } from '../../data/name.ts'
import { Entities } from '../../entity/call/entities.ts'
import type { EntityRouter } from '../../entity/call/router.ts'
import { defineEntity } from '../../entity/definition/define.ts'
import type { EntityDefinition } from '../../entity/definition/entity.ts'
import { checkWorkflowName } from '../definition/define.ts'
import type {
  RunRetryOptions,
  TroupeWorkflow,
  TroupeWorkflows,
  WorkflowSummary,
  WorkflowSummaryOptions,
} from '../definition/handle.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { RunStore } from '../history/store.ts'
import { sweepLargeValues } from '../large/sweep.ts'
import { FinishedRuns } from '../owner/finished-runs.ts'
import { Parking } from '../owner/parking.ts'
import type { Resident } from '../owner/resident.ts'
import { AWAIT_END, COMMAND, type ShardPorts, ShardRuns } from '../owner/shard-runs.ts'
import type { WorkflowParts } from '../run/host.ts'
import { RunObserver } from '../run/observer.ts'
import { Commander, type Owners } from './commander.ts'
import { dueRuns } from './due-runs.ts'
import { WorkflowHandle } from './handle.ts'
import { checkEngine, countRuns, listRuns, watchRuns, workflowNames } from './list.ts'
import { MailWorker } from './mail-worker.ts'
import { type Action, ManyRuns } from './many-runs.ts'
import { countStarts, workflowsWithQueues } from './waiting-starts.ts'

/** The name under which the programs join each other. */
const ROOM = 'workflows'
/** Runs leave the memory by their number, and need no sweep. */
const SWEEP_MS: Millis = 24 * 3_600_000
const SUMMARY_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'workflow', 'limit'])
const MOST_COUNTED = 10_000

export class Workflows {
  readonly #parts: WorkflowParts
  readonly #entities: Entities
  readonly #commanders = new Map<string, Commander>()
  readonly #executed = new Map<RunStore, EntityRouter>()
  /** The routers of the workflows that other programs execute. */
  readonly #routers = new Map<string, EntityRouter>()

  /** @param definitions the workflows that this program executes */
  constructor(parts: WorkflowParts, definitions: readonly WorkflowDefinition[]) {
    this.#parts = parts
    checkEngine(parts)
    const executed = new Map<EntityDefinition, ShardPorts>()
    for (const definition of definitions) {
      const store = new RunStore(definition.name, parts)
      const ports = {
        definition,
        store,
        parts,
        observer: new RunObserver(store, parts),
        runsOf: (workflow: WorkflowDefinition) => this.#remembered(workflow),
        parking: new Parking<Resident>(),
        finished: new FinishedRuns(),
      }
      executed.set(carrierOf(store, definition.options.version), ports)
    }
    const portsOf = (carrier: EntityDefinition): ShardPorts => executed.get(carrier) as ShardPorts
    this.#entities = new Entities(parts, [...executed.keys()], {
      room: ROOM,
      residentsOf: (shard) => new ShardRuns(portsOf(shard.definition), shard),
      begin: (router) => {
        const { definition, store } = portsOf(router.definition)
        const commander = new Commander(store, router, parts, true)
        this.#commanders.set(definition.name, commander)
        this.#executed.set(store, router)
        new MailWorker(definition, commander, parts).begin()
        if (definition === definitions[0]) sweepLargeValues(parts)
      },
    })
  }

  handle(workflow: WorkflowDefinition | string): TroupeWorkflow {
    if (typeof workflow === 'string') return new WorkflowHandle(this.commanderOf(workflow), undefined)
    checkDefinition('definition', workflow, 'workflow')
    return new WorkflowHandle(this.#remembered(workflow), workflow)
  }

  /** Describes some work of the workflows that this program executes, other than their messages. */
  async due(options: CallOptions): Promise<string | undefined> {
    const found = await Promise.all([...this.#executed].map(([store, router]) => dueRuns(store, router, options)))
    return found.find((each) => each !== undefined)
  }

  #remembered({ name }: WorkflowDefinition): Commander {
    const commander = this.commanderOf(name)
    this.#commanders.set(name, commander)
    return commander
  }

  /** Tools ask for any names, so this program remembers a name only with its definition, or once it has called an owner. */
  commanderOf(name: string): Commander {
    const known = this.#commanders.get(name)
    if (known !== undefined) return known
    checkWorkflowName(name)
    const store = new RunStore(name, this.#parts)
    const carrier = carrierOf(store)
    const call: Owners['call'] = (...asked) => {
      const router = this.#routers.get(name) ?? this.#entities.routerOf(carrier)
      if (!this.#routers.has(name)) this.#commanders.set(name, commander)
      this.#routers.set(name, router)
      return router.call(...asked)
    }
    const commander = new Commander(
      store,
      { network: this.#entities.join(), entity: carrier.name, call },
      this.#parts,
      false,
    )
    return commander
  }
}

/** @param workflows is called only when needed, because it joins the other programs */
export function workflowCalls(parts: WorkflowParts, workflows: () => Workflows): TroupeWorkflows {
  const summary = async (given: WorkflowSummaryOptions = NO_OPTIONS): Promise<readonly WorkflowSummary[]> => {
    const call = checkedCall('workflows.summary', given, SUMMARY_OPTIONS)
    const { workflow: only, limit = MOST_COUNTED } = call
    checkIntegerOrInfinity('limit', limit, 0)
    checkEngine(parts)
    const options = callOf(call)
    const summaryOf = async (workflow: string): Promise<WorkflowSummary> => {
      const commander = workflows().commanderOf(workflow)
      const [runs] = await Promise.all([countRuns(parts, workflow, { ...options, limit }), commander.met(options)])
      const { programs } = commander
      if (programs === 0 && runs.queued < limit)
        runs.queued = Math.min(limit, runs.queued + (await countStarts(parts, workflow, options)))
      return { workflow, programs, runs }
    }
    if (only !== undefined) return [await summaryOf(only)]
    const [listed, queued] = await Promise.all([workflowNames(parts, options), workflowsWithQueues(parts, options)])
    const names = new Set(listed)
    for (const name of new Set(queued))
      if (!names.has(name) && (await countStarts(parts, name, options)) > 0) names.add(name)
    return Promise.all([...names].sort().map(summaryOf))
  }
  const many = (action: Action, given: RunRetryOptions): ManyRuns =>
    new ManyRuns(parts, (name) => workflows().commanderOf(name), action, given)
  return {
    cancel: async (options) => many('cancel', options).order(),
    kill: async (options) => many('kill', options).order(),
    resume: async (options) => many('resume', options).order(),
    retry: async (options) => many('retry', options).order(),
    delete: async (options) => many('delete', options).delete(),
    list: (options = NO_OPTIONS) => ({ [Symbol.asyncIterator]: () => listRuns(parts, options) }),
    watch: (options = NO_OPTIONS) => watchRuns(parts, options),
    summary,
  }
}

/** Both calls are queries, because a router repeats those freely. */
function carrierOf({ workflow, map }: RunStore, version = 1): EntityDefinition {
  const nothing = (): void => {}
  const queries = { [COMMAND]: nothing, [AWAIT_END]: nothing }
  const carrier = defineEntity(workflow, { state: nothing, handlers: {}, queries, version, idle: SWEEP_MS })
  return { ...carrier, name: `workflow ${workflow}`, map }
}
