/** Undoes the finished steps of a scope, the latest first. */

import type { UndoContext } from '../definition/workflow.ts'
import type { LargeValue } from '../history/record.ts'
import type { RunValues } from '../history/values.ts'
import { type Call, DEFAULT_ATTEMPTS, type Work } from './call.ts'
import { Scope } from './scope.ts'

/** A step that is done, and has an `undo`. It lacks the promise of the call, which would keep a large result in memory. */
interface Undoable {
  readonly call: Pick<Call, 'key' | 'name' | 'scope' | 'source'>
  readonly work: Work
  readonly value: Uint8Array | LargeValue
}

interface UndoPorts {
  readonly values: RunValues
  readonly open: ReadonlyMap<string, Call>
  beginUndo(name: string, scope: Scope, work: Work): Promise<unknown>
  load(value: LargeValue): Promise<Uint8Array>
  errorOf(value: Uint8Array): unknown
}

export class Undoing {
  /** The scopes that are being undone. Each that waits for its calls has the function that lets it begin. */
  readonly scopes: Map<Scope, (() => void) | undefined> = new Map()
  readonly #ports: UndoPorts
  #undoable: Undoable[] = []
  #forks = 0
  readonly #stuck: (() => void)[] = []

  constructor(ports: UndoPorts) {
    this.#ports = ports
  }

  /** Whether an `undo` has failed for good. */
  get isStuck(): boolean {
    return this.#stuck.length > 0
  }

  resume(): void {
    for (const goOn of this.#stuck.splice(0)) goOn()
  }

  done({ key, name, scope, source, work }: Call, value: Undoable['value']): void {
    if (work?.undo !== undefined) this.#undoable.push({ call: { key, name, scope, source }, work, value })
  }

  /** Lets a step that is done follow its call into another scope. */
  move(call: Call): void {
    const step = this.#undoable.findLast((each) => each.call.key === call.key)
    if (step !== undefined) step.call.scope = call.scope
  }

  /** Whether a scope has steps with an `undo`, done or under way. With `isDeep`, children and inner undoings count too. */
  concerns(scope: Scope, isDeep = false): boolean {
    const open = [...this.#ports.open.values()].filter(({ work, child }) => work?.undo ?? (isDeep && child))
    const undone = [...this.scopes].flatMap(([other, begin]) => (isDeep && begin === undefined ? other : []))
    const calls = [...this.#undoable.map(({ call }) => call), ...open]
    return [...calls.map((call) => call.scope), ...undone].some((other) => other.isIn(scope))
  }

  /** Forgets the steps so far, which belong to the origin of a fork. */
  disown(): void {
    this.#undoable = []
    this.#forks++
    this.resume()
  }

  /** Lets one scope begin in which no call is open, and no other scope is undone. Returns whether there was one. */
  beginNext(): boolean {
    for (const [scope, begin] of this.scopes) {
      if (begin === undefined || !this.#isQuiet(scope)) continue
      this.scopes.set(scope, undefined)
      begin()
      return true
    }
    return false
  }

  async undo(scope: Scope, cause: Uint8Array): Promise<void> {
    await new Promise<void>((resolve) => this.scopes.set(scope, resolve))
    const steps = this.#undoable.filter(({ call }) => call.scope.isIn(scope))
    this.#undoable = this.#undoable.filter(({ call }) => !call.scope.isIn(scope))
    const forks = this.#forks
    for (const step of steps.toReversed())
      while (forks === this.#forks && !(await this.#undo(step, scope, cause)))
        await new Promise<void>((resolve) => this.#stuck.push(resolve))
    this.scopes.delete(scope)
  }

  #isQuiet(scope: Scope): boolean {
    for (const call of this.#ports.open.values()) if (call.scope.isIn(scope)) return false
    for (const other of this.scopes.keys()) if (other !== scope && other.isIn(scope)) return false
    return true
  }

  #undo(step: Undoable, scope: Scope, cause: Uint8Array): Promise<boolean> {
    return this.#ports.beginUndo(step.call.name, new Scope(scope, true), this.#workOf(step, cause)).then(
      () => true,
      () => false,
    )
  }

  #workOf({ call, work, value }: Undoable, cause: Uint8Array): Work {
    const undo = (bytes: Uint8Array, context: UndoContext): unknown =>
      work.undo?.(this.#ports.values.decode(bytes) as never, context)
    return {
      ...work,
      run: (context) =>
        'id' in value ? this.#ports.load(value).then((bytes) => undo(bytes, context)) : undo(value, context),
      maxAttempts: Math.max(work.maxAttempts, DEFAULT_ATTEMPTS),
      heartbeatTimeout: Number.POSITIVE_INFINITY,
      undo: undefined,
      undoes: call.key,
      source: call.source,
      cause: this.#ports.errorOf(cause),
    }
  }
}
