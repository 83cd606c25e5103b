/** Programs with workflows on the memory driver, whose commits a test can disturb. */

import type { WorkflowDefinition } from '../../../../src/api/workflow/definition/workflow.ts'
import type { PeekRange, Transactions } from '../../../../src/contract/contract.ts'
import { UNKNOWABLE_OPERATION } from '../../../../src/contract/convention/known-outcome.ts'
import { type RunHandle, type RunState, type Troupe, TroupeError } from '../../../../src/entry/index.ts'
import type { LogEvent } from '../../../../src/telemetry/log/event.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { type EntityWorld, openWorld, replacing } from '../entity/world.ts'

export const HOUR = 3_600_000
export const DAY: number = 24 * HOUR

type Commit = ReturnType<Transactions['commit']>

export class Stage {
  /** The effects of steps, in their order. */
  readonly done: string[] = []
  readonly warnings: LogEvent[] = []
  readonly peeks: PeekRange[] = []
  readonly world: EntityWorld = openWorld(({ transactions, maps, messages }) => ({
    messages: replacing(messages, {
      peek: (...given) => {
        this.peeks.push(given[2])
        return messages.peek(...given)
      },
    }),
    maps: replacing(maps, {
      get: (...given) => this.beforeRead(given[0])?.then(() => maps.get(...given)) ?? maps.get(...given),
      scan: (...given) => this.scanned(maps.scan(...given)),
    }),
    transactions: replacing(transactions, {
      commit: (...given) => this.around(() => transactions.commit(...given), given[1]),
    }),
  }))
  /** May delay each read of a key. */
  beforeRead: (map: string) => Promise<void> | undefined = () => undefined
  /** May change the entries of each scan. */
  scanned: <Entry>(entries: AsyncIterable<Entry>) => AsyncIterable<Entry> = (entries) => entries
  /** Makes each commit of each program. */
  around: (commit: () => Commit, effects: Parameters<Transactions['commit']>[1]) => Commit = (commit) => commit()

  /** Makes the next commit that writes this run. `failure` then takes the place of its answer. */
  afterCommit(id: string, failure: () => Promise<never>): void {
    this.around = async (commit, effects) => {
      if (!writes(effects, id)) return commit()
      this.around = (later) => later()
      await commit()
      return failure()
    }
  }

  open(...workflows: readonly WorkflowDefinition[]): Troupe {
    const log = new Log({ wallTime: () => this.world.time.wallTime() }, (event) => this.warnings.push(event))
    return this.world.openWith({ log }, ...workflows)
  }

  /** Starts a run, and lets it go as far as it can at once. */
  async start<Input, Result, Signals>(
    troupe: Troupe,
    workflow: WorkflowDefinition<Input, Result, Signals>,
    input?: Input,
    id = 'a',
  ): Promise<RunHandle<Result, Signals>> {
    const run = await this.world.until(troupe.workflow(workflow).start(input as Input, { id }))
    await this.world.pass(1)
    return run
  }

  /** Opens a program for a workflow, and starts the run `a`. */
  run<Input, Result, Signals>(
    workflow: WorkflowDefinition<Input, Result, Signals>,
    input?: Input,
  ): Promise<RunHandle<Result, Signals>> {
    return this.start(this.open(workflow), workflow, input)
  }

  /** Ends a program without a drain, and opens the next one. */
  async replace(former: Troupe, ...workflows: readonly WorkflowDefinition[]): Promise<Troupe> {
    await this.world.until(former.close())
    const next = this.open(...workflows)
    await this.world.pass(1)
    return next
  }

  /** Waits for a call, and lets the runs react to it. */
  async tell<Result>(call: Promise<Result>): Promise<Result> {
    const result = await this.world.until(call)
    await this.world.pass(1)
    return result
  }

  result<Result>(run: Pick<RunHandle<Result>, 'result'>): Promise<Result> {
    return this.world.until(run.result())
  }

  /** The function of a step, which notes its name after `duration`. */
  effect(name: string, duration = 0): () => Promise<string> {
    return async () => {
      if (duration > 0) await this.world.sleep(duration)
      this.done.push(name)
      return name
    }
  }

  /** The arguments of a step that has an `undo`. */
  undoable(name: string, duration = 0): [string, () => Promise<string>, { undo: () => Promise<string> }] {
    return [name, this.effect(name, duration), { undo: this.effect(`undo ${name}`) }]
  }
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

export function statesOf(...runs: readonly Pick<RunHandle, 'status'>[]): Promise<(RunState | undefined)[]> {
  return Promise.all(runs.map(async (run) => (await run.status())?.state))
}

export function failing(message: string): () => never {
  return () => {
    throw new Error(message)
  }
}

export function writes(effects: Parameters<Transactions['commit']>[1], id: string): boolean {
  return effects.some((effect) => effect.type === 'set' && effect.key === id)
}

/** The error of a call whose answer is lost. */
export function lost(): TroupeError {
  return new TroupeError('OUTCOME_UNKNOWN', 'lost', { details: { operationId: UNKNOWABLE_OPERATION } })
}

/** The error after `denied` has refused a repeat. */
export const DENIED_REPEAT = { code: 'UNAUTHENTICATED', outcome: 'unknown' } as const

/** A call whose login the engine refuses. */
export function denied(): Promise<never> {
  return Promise.reject(new TroupeError('UNAUTHENTICATED', 'the password has expired'))
}

export function never(): Promise<never> {
  return new Promise(() => {})
}

/** Rejects when the signal of a step aborts. */
export function aborted({ signal }: { readonly signal: AbortSignal }): Promise<never> {
  return new Promise((_, reject) => {
    signal.throwIfAborted()
    signal.addEventListener('abort', () => reject(signal.reason))
  })
}
