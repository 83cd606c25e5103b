/** The workflows that run random plans, and write all that they see into the ledger. */

import { defineMap, type MapDefinition } from '../../../src/api/data/map/map.ts'
import type { StandardSchema } from '../../../src/api/data/schema.ts'
import { defineWorkflow } from '../../../src/api/workflow/definition/define.ts'
import { defineQuery, defineUpdate } from '../../../src/api/workflow/definition/request.ts'
import type { StepContext, WorkflowDefinition, WorkflowRun } from '../../../src/api/workflow/definition/workflow.ts'
import { required } from '../../../src/base/assert.ts'
import type { Millis } from '../../../src/base/time.ts'
import { pause } from '../../../src/call/pause.ts'
import type { Computer } from '../../../src/testing/simulation/world/computer.ts'
import { never } from '../../../src/testing/workflow/program.ts'
import { type Attempt, codeOf, type Ledger, type Wait } from './ledger.ts'
import { type Part, type PartOf, type Plans, TIMEOUT_MS, type WorkflowName } from './plan.ts'

/** How often each step and each `undo` has committed. */
export const EFFECTS: MapDefinition<number> = defineMap<number>('effects')
/** A program that has lived so long after the beginning of a wait has stored its deadline. */
const STORING_MS: Millis = 2000
const FAILURES: Readonly<Record<string, number>> = { stumbles: 1, persists: 13, fails: 2 }

export interface Input {
  readonly plan: number
  /** The schema fills this in, differently each time. */
  readonly stamp?: string
}
type Signals = Record<string, string>
type Run = WorkflowRun<Signals, never>

export interface CodePorts {
  readonly ledger: Ledger
  readonly plans: Plans
  /** The sleeps before which a deploy has added a step. */
  readonly added: ReadonlySet<Part>
  /** Called when the code of a history begins or ends for the first time. */
  reached(edge: 'begin' | 'end', run: Pick<Run, 'workflow' | 'id'>, computer: Computer): void
  /** Changes a key of `EFFECTS` from outside. */
  touch(key: string): Promise<unknown>
}

export class Interpreter {
  readonly workflows: Record<WorkflowName, WorkflowDefinition<Input, unknown, Signals>>
  readonly #ports: CodePorts
  readonly #ledger: Ledger
  readonly #computer: Computer
  /** Every second version has longer waits. */
  readonly #stretch: number

  constructor(ports: CodePorts, computer: Computer, version: number) {
    this.#ports = ports
    this.#ledger = ports.ledger
    this.#computer = computer
    this.#stretch = 2 - (version % 2)
    let stamps = 0
    const validate = (value: unknown) =>
      ports.plans.all.has((value as Input).plan)
        ? { value: { ...(value as Input), stamp: `${computer.name} ${++stamps}` } }
        : { issues: [{ message: 'must have a plan' }] }
    const input: StandardSchema<Input, Input> = { '~standard': { version: 1, vendor: 'troupe', validate } }
    const code = (run: WorkflowRun<Signals, Input>, given: Input): Promise<unknown> => this.#code(run, given)
    this.workflows = {
      plain: defineWorkflow('plain', code, { input, version }),
      timed: defineWorkflow('timed', code, { input, version, timeout: TIMEOUT_MS }),
      unlisted: defineWorkflow('unlisted', code, { input }),
    }
  }

  async #code(run: WorkflowRun<Signals, Input>, { plan, stamp }: Input): Promise<unknown> {
    const { body, end } = required(this.#ports.plans.all.get(plan), 'a plan')
    const notes = this.#ledger.of(run.id)
    const reach = (edge: 'begin' | 'end', value: string): void => {
      if (!notes.facts.has(`${edge} of ${plan}`)) this.#ports.reached(edge, run, this.#computer)
      this.#ledger.see(run.id, `${edge} of ${plan}`, value)
    }
    notes.exists = true
    reach('begin', `${stamp} ${run.random()}`)
    const updates = this.#handle(run, plan)
    if (run.version > 1) await run.step('new', () => {})
    await this.#body(run, body, updates)
    reach('end', `after ${updates.length} updates`)
    if (typeof end === 'object') return run.continueAsNew({ plan: end.number })
    notes.codeEndedAt ??= this.#computer.wallTime()
    if (end === 'throw') throw new Error('thrown')
    return 'returned'
  }

  #handle(run: Run, plan: number): readonly string[] {
    const updates: string[] = []
    const add = async (value: string): Promise<Input> => {
      this.#read(run, value, `update ${updates.push(value)} of ${plan}`)
      if (updates.length % 2 === 0) await run.step('update', () => this.#pause(300))
      return { plan, stamp: value }
    }
    run.handle(defineUpdate<string, Input>('add'), add, { validate: (value) => !value.startsWith('bad') })
    run.handle(defineQuery<Input, boolean>('has'), (asked) => asked.plan !== plan || updates.includes(`${asked.stamp}`))
    return updates
  }

  async #body(run: Run, body: readonly Part[], updates: readonly string[]): Promise<void> {
    for (const part of body) {
      const outcome = String(await this.#part(run, part, updates).catch(codeOf))
      this.#ledger.see(run.id, part.name, outcome)
      this.#ledger.see(run.id, `time of ${part.name}`, String(run.now()))
      this.#ledger.of(run.id).outcomes.set(part, outcome)
    }
  }

  async #part(run: Run, part: Part, updates: readonly string[]): Promise<unknown> {
    const ms = part.ms * this.#stretch
    switch (part.kind) {
      case 'step':
        return this.#step(run, part)
      case 'sleep':
        if (this.#ports.added.has(part)) await run.step('added', () => {})
        return this.#wait(run, part, run.sleep(ms))
      case 'signal':
        return this.#wait(run, part, run.signal('a', { timeout: ms, otherwise: undefined }))
      case 'race':
        return this.#wait(run, part, Promise.race([run.signal('a'), run.signal('b'), run.sleep(ms)]))
      case 'pair':
        return this.#pair(run, part, ms)
      case 'until':
        return run.until(() => updates.length > 0, { timeout: ms })
      case 'send':
        return this.#send(run, part, { workflow: 'plain', id: 'run-0' })
      case 'all':
        return Promise.all(part.body.map((branch) => run.scope((own) => this.#body(own, [branch], updates))))
      case 'child':
        return this.#child(run, part, updates)
      case 'detach': {
        const input = { plan: part.sort === 'invalid' ? 0 : part.plan.number }
        if (part.sort !== 'taken') return run.detach(this.workflows[part.plan.workflow], input)
        return run.detach(this.workflows[run.workflow as WorkflowName], input, { id: run.id })
      }
      default: {
        const uncancellable = part.kind === 'shield'
        const scope = run.scope((inner) => this.#body(inner, part.body, updates), { uncancellable })
        if (!uncancellable) run.sleep(ms).then(scope.cancel, () => {})
        return scope
      }
    }
  }

  async #wait(run: Run, part: Part, waiting: Promise<unknown>, name = part.name): Promise<string> {
    const { waits } = this.#ledger.of(run.id)
    const computer = this.#computer
    const wait: Wait = waits.get(name) ?? { part, began: run.now(), deadlines: [] }
    waits.set(name, wait)
    if (wait.isStored !== true && wait.end === undefined) {
      wait.deadlines.push(run.now() + part.ms * this.#stretch)
      computer.at(computer.now() + STORING_MS, () => (wait.isStored = true))
    }
    const signals = [(await waiting) ?? []].flat().map(String)
    wait.end ??= { at: run.now(), signals }
    for (const value of signals) this.#read(run, value, name)
    return signals.join() || 'over'
  }

  /** Waits for two signals, with a reminder between its rounds. */
  async #pair(run: Run, part: Part, ms: Millis): Promise<string> {
    for (let round = 1; ; round++) {
      const both = (own: Run): Promise<unknown> => Promise.all([own.signal('x'), own.signal('y')])
      const racing = run.race({ both, late: run.sleep(ms) }).then(({ value }) => value)
      const outcome = await this.#wait(run, part, racing, `${part.name} #${round}`)
      if (outcome !== 'over' || round === 2) return outcome
      await run.step('remind', () => this.#pause(3000))
    }
  }

  #read(run: Run, value: string, reader: string): void {
    this.#ledger.see(run.id, `reader of ${value}`, reader)
    this.#ledger.of(run.id).read.set(value, run.now())
  }

  async #send(run: Run, part: Part, to: Pick<Run, 'workflow' | 'id'>): Promise<void> {
    const value = `${part.name} of ${run.id}`
    const { messages } = this.#ledger.of(to.id)
    const message = messages.get(value) ?? { name: 'a', sentAt: this.#computer.wallTime() }
    // A fork may have the result of a signal that its origin has sent.
    if (run.now() > (this.#ledger.of(run.id).fork?.at ?? 0)) messages.set(value, message)
    const refusal = await run.send(to, 'a', value).catch(codeOf)
    if (refusal === undefined) message.confirmedAt ??= this.#computer.wallTime()
    // The sender's own cancellation or timeout ends only its wait for the answer.
    else message.isRefused = refusal !== 'CANCELLED' && refusal !== 'TIMEOUT'
  }

  async #child(run: Run, part: PartOf<'child'>, updates: readonly string[]): Promise<unknown> {
    const { workflow, number: plan } = part.plan
    const child = run.spawn(this.workflows[workflow], { plan }, part.sort === 'named' ? { id: part.name } : {})
    this.#ledger.see(run.id, `id of ${part.name}`, child.id)
    await this.#body(run, part.body, updates)
    if (part.sort === 'signalled') await this.#send(run, part, { workflow, id: child.id })
    if (part.sort === 'cancelled') child.cancel()
    return child
  }

  #step(run: Run, part: PartOf<'step'>): Promise<string> {
    const { name, sort } = part
    const [computer, calledAt] = [this.#computer, run.now()]
    const work = async (context: StepContext): Promise<string> => {
      const attempt: Attempt = {
        part,
        program: computer.name,
        number: context.attempt,
        calledAt,
        began: computer.wallTime(),
      }
      this.#ledger.of(run.id).attempts.push(attempt)
      await this.#count(run, name, context)
      await this.#work(part, `${run.id} ${name}`, context).finally(() => (attempt.ended = computer.wallTime()))
      return 'done'
    }
    return run.step(name, work, {
      maxAttempts: sort === 'persists' ? Number.POSITIVE_INFINITY : 2,
      retry: () => (sort === 'persists' ? 50 : 700),
      undo: (_, context) => this.#count(run, `undo ${name}`, context).then(() => this.#pause(200)),
      ...(sort === 'overruns' && (part.ms === 0 ? { heartbeatTimeout: 1500 } : { attemptTimeout: 1500 })),
    })
  }

  async #work({ sort, ms }: PartOf<'step'>, key: string, { attempt, write, get }: StepContext): Promise<void> {
    if (attempt > 2 && sort !== 'persists') this.#ledger.broken.push(`${key} has more attempts than its limit`)
    if (sort === 'hangs' || sort === 'overruns') await never()
    if (sort === 'conflicts') await get(EFFECTS, `hot ${key}`).then(() => this.#ports.touch(`hot ${key}`))
    if (attempt <= (FAILURES[sort] ?? 0))
      throw Object.assign(new Error('an error without its fields'), { response: { reason: 'declined' }, never })
    if (sort === 'streams') write('first')
    await this.#pause(sort === 'conflicts' ? 3500 : ms)
    if (sort === 'streams') write('last')
  }

  async #count({ id }: Run, name: string, { idempotencyKey, get, set }: StepContext): Promise<void> {
    const { keys, broken, trace } = this.#ledger
    const key = `${id} ${name}`
    trace.record(`${id}: ${name} begins in ${this.#computer.name}`)
    this.#ledger.see(id, `key of ${name}`, idempotencyKey)
    if ((keys.get(idempotencyKey) ?? key) !== key) broken.push(`${key} has the key of ${keys.get(idempotencyKey)}`)
    keys.set(idempotencyKey, key)
    set(EFFECTS, key, ((await get(EFFECTS, key)) ?? 0) + 1)
  }

  async #pause(ms: Millis): Promise<void> {
    if (ms > 0) await pause({ clock: this.#computer, scheduler: this.#computer }, ms)
  }
}
