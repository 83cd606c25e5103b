/**
 * Workflows as data, and their text.
 *
 * Signals and steps never tie with another event. Each has a millisecond of its own within a period, and timers last
 * whole periods. So a timer shares its millisecond only with the event that began it, and with other timers.
 */

export const PERIOD = 1000
export const NAMES = ['a', 'b', 'c'] as const
/**
 * No code waits for this signal. It makes the version between two upgrades write, because otherwise the data would not
 * show that this version has had the run.
 */
export const NUDGE = 'nudge'
/** The first millisecond of a period that belongs to steps. Signals have the earlier ones. */
export const FIRST_SLOT = 50
/** The millisecond of a period at which a program ends. Steps have the earlier ones. */
export const MOVE_SLOT = 800
/** When the code stops waiting for its statements, and reads the signals that are left. */
export const HORIZON: number = 30 * PERIOD + 990

export type Combinator = 'race' | 'any' | 'all' | 'allSettled'

export interface Step {
  kind: 'step'
  /** The millisecond at which the first call ends. Its `undo` has the next one, and later calls the following pairs. */
  slot: number
  periods: number
  fails?: true
  undo?: true
  /** Whether the first attempt fails, and a second one follows after a period. */
  retries?: true
  uncancellable?: true
  /** Makes the call a child instead, which sleeps until the same time. */
  child?: true
}

export interface Chain {
  kind: 'chain'
  site: number
  method: 'then' | 'catch' | 'finally'
  of: Expression
  /** The callback returns this expression. */
  next?: Expression
}

/** A member of `run.race`. */
export interface Member {
  of: Expression
  isFunction?: true
}

/** An expression whose value is a promise. */
export type Expression =
  /** A wait that is `scoped` has a `run.scope` of its own. */
  | { kind: 'signal'; name: string; timeout?: number; otherwise?: true; scoped?: true }
  | { kind: 'sleep'; duration: number }
  /** Waits until the trace has this many lines, or else until the timeout. */
  | { kind: 'until'; timeout: number; lines?: number }
  | Step
  | { kind: 'variable'; id: number }
  | Chain
  | { kind: 'combine'; method: Combinator; members: Expression[] }
  | { kind: 'helper'; body: Statement[] }
  | { kind: 'race'; members: Member[] }
  | { kind: 'scope'; of: Expression; cancelAfter: Expression }

export type Statement =
  | { kind: 'await'; site: number; of: Expression; throws?: true }
  | { kind: 'const'; id: number; of: Expression }
  | { kind: 'return'; of: Expression }
  | { kind: 'loop'; times: number; body: Statement[] }

/** Something that happens to a run from outside. */
export type Happening = { at: number } & (
  | { kind: 'signal'; name: string; value: string }
  | { kind: 'cancel' }
  | { kind: 'update' }
  /** Ends the program, and opens the next one after `downtime`. */
  | { kind: 'move'; downtime?: number }
)

export interface Program {
  body: Statement[]
  /** The code ends in this way after its statements. By default, it waits for the horizon. */
  ending?: 'return' | 'throw' | 'continueAsNew'
  /** Whether the waits that read the remaining signals have scopes of their own. */
  readsInScope?: boolean
  /** The update handler returns this expression. */
  handler?: Expression
  /** The `timeout` of the workflow. */
  deadline?: number
  happenings: Happening[]
}

export function printProgram({ body, ending, handler, deadline, happenings }: Program): string {
  const outside = happenings.map((happening) => {
    if (happening.kind === 'signal') return `// at ${happening.at}: signal ${happening.value}`
    const downtime = happening.kind === 'move' && happening.downtime ? `, down for ${happening.downtime}` : ''
    return `// at ${happening.at}: ${happening.kind}${downtime}`
  })
  return [
    ...(handler ? [`run.handle(update, () => ${print(handler)})`] : []),
    ...body.map(printStatement),
    ...(ending ? [`// then: ${ending}`] : []),
    ...(deadline ? [`// the workflow's timeout: ${deadline}`] : []),
    ...outside,
  ].join('\n')
}

function printStatement(statement: Statement): string {
  switch (statement.kind) {
    case 'await':
      return `${statement.throws ? 'note' : 'noteOrCatch'}(${statement.site}, await ${print(statement.of)})`
    case 'const':
      return `const v${statement.id} = ${print(statement.of)}`
    case 'return':
      return `return ${print(statement.of)}`
    case 'loop':
      return `for (let round = 0; round < ${statement.times}; round++) ${printBlock(statement.body)}`
  }
}

function printBlock(body: readonly Statement[]): string {
  return `{\n${body.map(printStatement).join('\n').replace(/^/gm, '  ')}\n}`
}

function print(expression: Expression): string {
  switch (expression.kind) {
    case 'signal': {
      const { name, timeout, otherwise } = expression
      const run = expression.scoped ? 'scopeOf(run)' : 'run'
      if (timeout === undefined) return `${run}.signal('${name}')`
      return `${run}.signal('${name}', { timeout: ${timeout}${otherwise ? ", otherwise: 'none'" : ''} })`
    }
    case 'sleep':
      return `run.sleep(${expression.duration})`
    case 'until': {
      const condition = expression.lines === undefined ? 'false' : `notes >= ${expression.lines}`
      return `run.until(() => ${condition}, { timeout: ${expression.timeout} })`
    }
    case 'step': {
      const { slot, periods, fails } = expression
      if (expression.child) return `run.child(sleeper, endsInPeriod(+${periods}))`
      const options = (['undo', 'retries', 'uncancellable'] as const).filter((option) => expression[option]).join(', ')
      return `run.step('s${slot}', ${fails ? 'fails' : 'ends'}InPeriod(+${periods})${options && `, { ${options} }`})`
    }
    case 'variable':
      return `v${expression.id}`
    case 'chain': {
      const { of, method, site, next } = expression
      return `${print(of)}.${method}((it) => ${next ? `(note(${site}, it), ${print(next)})` : `note(${site}, it)`})`
    }
    case 'combine':
      return `Promise.${expression.method}([${expression.members.map(print).join(', ')}])`
    case 'helper':
      return `(async () => ${printBlock(expression.body)})()`
    case 'race':
      return `run.race({ ${expression.members.map(printMember).join(', ')} })`
    case 'scope':
      return `cancelAfter(run.scope((run) => ${print(expression.of)}), ${print(expression.cancelAfter)})`
  }
}

function printMember({ of, isFunction }: Member, at: number): string {
  return `m${at}: ${isFunction ? '(run) => ' : ''}${print(of)}`
}
