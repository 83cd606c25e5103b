/** Executes a program with a `run`, which may be Troupe's or the model's, and notes what the code sees. */

import {
  type Chain,
  type Combinator,
  type Expression,
  HORIZON,
  type Member,
  NAMES,
  PERIOD,
  type Program,
  type Statement,
  type Step,
} from './program.ts'

export type Racer = Promise<unknown> | ((run: Run) => Promise<unknown>)

/** The calls of `run` that programs use. */
export interface Run {
  now(): number
  signal(name: string, options?: { timeout: number; otherwise?: string }): Promise<unknown>
  sleep(duration: number): Promise<unknown>
  until(condition: () => boolean, options: { timeout: number }): Promise<unknown>
  step(name: string, work: (context: { attempt: number }) => Promise<unknown>, options: StepOptions): Promise<unknown>
  child(workflow: unknown, end: number): Promise<unknown>
  handle(update: unknown, handler: () => Promise<unknown>): void
  race(members: Record<string, Racer>): Promise<unknown>
  scope(part: (run: Run) => Promise<unknown>): Promise<unknown> & { cancel(this: void): void }
}

export interface StepOptions {
  maxAttempts: number
  retry: () => number
  uncancellable: boolean
  undo?: (result?: unknown, context?: { signal: AbortSignal }) => Promise<void>
}

/** The services that the code needs besides `run`. They tell the model how the code uses each promise. */
export interface Host {
  /** The definitions of the child and of the update. */
  readonly sleeper?: unknown
  readonly update?: unknown
  /** Returns the promise, which the code is about to await, chain or return. */
  listen(promise: Promise<unknown>): Promise<unknown>
  /** The code has put a call into a variable. It may reject without a handler, which would be a listener. */
  keep(promise: Promise<unknown>): void
  /** Returns the chain, which the code has made from the promise. */
  derive(promise: Promise<unknown>, chain: Promise<unknown>): Promise<unknown>
  combine(method: Combinator, members: readonly Promise<unknown>[]): Promise<unknown>
  /** The clock of steps. Like `run.now()`, it is a multiple of the period when the run starts. */
  now(): number
  sleepUntil(time: number): Promise<void>
  undone(step: string): void
}

export interface Trace {
  /** The values and errors that the code has received, in order. */
  readonly lines: string[]
  /** The same for the functions of `run.race`. The manual does not order simultaneous cancellations. */
  readonly racing: string[]
}

interface Context {
  readonly run: Run
  readonly lines: string[]
  readonly variables: ReadonlyMap<number, Promise<unknown>>
}

export function combine(method: Combinator, members: readonly Promise<unknown>[]): Promise<unknown> {
  const combinator: (members: readonly Promise<unknown>[]) => Promise<unknown> = Promise[method]
  return combinator.call(Promise, members)
}

/** One execution of a program. A replay is another one. */
export class Interpreter {
  readonly trace: Trace = { lines: [], racing: [] }
  readonly #host: Host
  readonly #origin: number
  readonly #calls = new Map<Step, number>()

  /** @param origin the time at which the run has started */
  constructor(host: Host, origin: number) {
    this.#host = host
    this.#origin = origin
  }

  /** Executes the statements, and then reads the signals that are left. */
  async execute(run: Run, { body, ending, handler, readsInScope }: Program): Promise<void> {
    const context = { run, lines: this.trace.lines, variables: new Map() }
    if (handler !== undefined)
      run.handle(this.#host.update, () => this.#function([{ kind: 'await', site: 0, of: handler }], context).then(show))
    const statements = this.#function(body, context)
    if (ending === undefined) statements.catch(ignore)
    await (ending === undefined ? this.#host.listen(run.sleep(HORIZON)) : statements)
    if (ending === 'continueAsNew') return
    for (const name of NAMES)
      for (;;) {
        const value = await this.#host
          .listen((readsInScope ? scopeOf(run) : run).signal(name, { timeout: PERIOD }))
          .catch(ignore)
        if (value === undefined) break
        this.#note(context, 'unread', value)
      }
  }

  async #function(body: readonly Statement[], outer: Context): Promise<unknown> {
    let context = outer
    let last: unknown
    // Loops are unrolled, because another async function would add microtasks.
    for (const statement of unrolled(body)) {
      const promise = this.#evaluate(statement.of, context)
      if (statement.kind === 'return') return this.#host.listen(promise)
      if (statement.kind === 'const') {
        if (['chain', 'combine', 'helper', 'race', 'scope'].includes(statement.of.kind)) promise.catch(ignore)
        else this.#host.keep(promise)
        context = { ...context, variables: new Map(context.variables).set(statement.id, promise) }
        continue
      }
      try {
        last = await this.#host.listen(promise)
        this.#note(context, statement.site, last)
      } catch (error) {
        this.#note(context, statement.site, error)
        if (statement.throws) throw error
      }
    }
    return last
  }

  #evaluate(expression: Expression, context: Context): Promise<unknown> {
    const { run } = context
    switch (expression.kind) {
      case 'signal': {
        const { name, timeout, otherwise } = expression
        const own = expression.scoped ? scopeOf(run) : run
        if (timeout === undefined) return own.signal(name)
        return own.signal(name, otherwise ? { timeout, otherwise: 'none' } : { timeout })
      }
      case 'sleep':
        return run.sleep(expression.duration)
      case 'until': {
        const { lines = Number.POSITIVE_INFINITY, timeout } = expression
        return run.until(() => this.trace.lines.length >= lines, { timeout })
      }
      case 'step':
        return this.#step(expression, run)
      case 'variable':
        return context.variables.get(expression.id) ?? Promise.reject(new Error(`v${expression.id} is not declared`))
      case 'chain':
        return this.#chain(expression, context)
      case 'combine': {
        const members = expression.members.map((member) => this.#evaluate(member, context))
        return this.#host.combine(expression.method, members)
      }
      case 'helper':
        return this.#function(expression.body, context)
      case 'race':
        return run.race(
          Object.fromEntries(expression.members.map((each, at) => [`m${at}`, this.#racer(each, context)])),
        )
      case 'scope': {
        const scope = run.scope((own) => this.#evaluate(expression.of, { ...context, run: own }))
        this.#evaluate(expression.cancelAfter, context).then(scope.cancel, ignore)
        return scope
      }
    }
  }

  #chain({ of, method, site, next }: Chain, context: Context): Promise<unknown> {
    const callback = (value?: unknown): unknown => {
      this.#note(context, site, value)
      return next === undefined ? show(value) : this.#host.listen(this.#evaluate(next, context))
    }
    const promise = this.#host.listen(this.#evaluate(of, context))
    const chain = method === 'then' ? promise.then(callback) : promise[method](callback)
    return this.#host.derive(promise, chain)
  }

  #racer({ of, isFunction }: Member, context: Context): Racer {
    if (!isFunction) return this.#evaluate(of, context)
    return (run) => this.#host.listen(this.#evaluate(of, { ...context, run, lines: this.trace.racing }))
  }

  /** A step ends at a fixed time, also if a move makes it begin again. */
  #step(step: Step, run: Run): Promise<unknown> {
    const host = this.#host
    const count = this.#calls.get(step) ?? 0
    this.#calls.set(step, count + 1)
    const slot = step.slot + 2 * count
    const name = `s${step.slot}`
    const end = (Math.floor(run.now() / PERIOD) + step.periods) * PERIOD + slot
    if (step.child) return run.child(host.sleeper, end)
    const work = async ({ attempt }: { attempt: number }): Promise<string> => {
      if (step.retries && attempt === 1) throw new Error(`${name} failed at first`)
      await host.sleepUntil(notBefore(host.now(), end))
      if (step.fails) throw new Error(`${name} failed`)
      return name
    }
    const undo: StepOptions['undo'] = async (_, context) => {
      await host.sleepUntil(notBefore(host.now(), slot + 1))
      // A pause aborts the `undo` that is under way.
      if (context?.signal.aborted !== true) host.undone(`${host.now() - this.#origin}: ${name}`)
    }
    const options = {
      maxAttempts: step.retries ? 2 : 1,
      retry: () => PERIOD,
      uncancellable: step.uncancellable === true,
    }
    return run.step(name, work, step.undo ? { ...options, undo } : options)
  }

  #note({ run, lines }: Context, site: number | string, value: unknown): void {
    lines.push(`${run.now() - this.#origin}: note ${site}: ${show(value)}`)
  }
}

/** Returns the `run` of a new scope. Its function has no part in the call, and so adds no listener and no microtask. */
function scopeOf(run: Run): Run {
  let own = run
  void run.scope(async (given) => (own = given))
  return own
}

/** Adds whole periods to a time until it is not in the past. */
export function notBefore(now: number, time: number): number {
  return time + Math.max(0, Math.ceil((now - time) / PERIOD)) * PERIOD
}

function unrolled(body: readonly Statement[]): Exclude<Statement, { kind: 'loop' }>[] {
  return body.flatMap((statement) =>
    statement.kind === 'loop'
      ? Array.from({ length: statement.times }, () => unrolled(statement.body)).flat()
      : [statement],
  )
}

export function show(value: unknown): string {
  if (value instanceof AggregateError) return `!${show(value.errors)}`
  if (value instanceof Error) return `!${'code' in value ? String(value.code) : value.message}`
  if (Array.isArray(value)) return `[${value.map(show).join(', ')}]`
  if (typeof value === 'object' && value !== null) return `{${Object.values(value).map(show).join(' ')}}`
  return String(value)
}

export function ignore(): undefined {
  return undefined
}
