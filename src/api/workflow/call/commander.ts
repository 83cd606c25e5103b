/** Brings commands to the runs of a workflow: through the owner of their shard, or else straight to their logs. */

import { LONGEST_MS } from '../../../base/argument.ts'
import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { deniedRepeat, isDenial } from '../../../call/denial.ts'
import { pause } from '../../../call/pause.ts'
import { isTransient, retryDelay } from '../../../call/retry.ts'
import type { CallOptions, Shards } from '../../../contract/contract.ts'
import { UNKNOWABLE_OPERATION } from '../../../contract/convention/known-outcome.ts'
import { nameFrom } from '../../../contract/convention/spread.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { writeTraceparent } from '../../../telemetry/span.ts'
import { traceWork } from '../../../telemetry/trace/traced-work.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { endOfCall, within } from '../../data/waiting.ts'
import type { EntityRouter } from '../../entity/call/router.ts'
import type { EntityNetwork } from '../../entity/peer/network.ts'
import type { End } from '../history/changes.ts'
import { changeFor, notFound } from '../history/commands.ts'
import { type Head, hasEnded } from '../history/head.ts'
import { type Command, NO_COMMAND, type Outcome, type Start } from '../history/mail.ts'
import { type Change, RunLog } from '../history/run-log.ts'
import { endOf, type RunStore } from '../history/store.ts'
import type { Asked } from '../owner/questions.ts'
import { AWAIT_END, COMMAND } from '../owner/shard-runs.ts'
import type { WorkflowParts } from '../run/host.ts'
import { type Posted, PostedCommands } from './posted.ts'

/**
 * How long a command waits for the owner of its run, and how long it then tries without one. Both times double, because
 * in a slow cluster no short try succeeds.
 */
const TIMEOUTS: Pauses = { firstMs: 2000, longestMs: 32_000 }
/** How long a wait for the end of a run stays with the owner before it reads the run itself. */
const WAIT_MS: Millis = 30_000
/** The pause between such reads while no program executes the workflow. */
const POLL_MS: Millis = 500

/** The way to the owners of a workflow's shards. */
export interface Owners {
  readonly network: EntityNetwork
  /** The name under which programs offer the workflow. */
  readonly entity: string
  call: EntityRouter['call']
}

type OwnerCall = Pick<Parameters<Owners['call']>[0], 'handler' | 'input' | 'placed'>

export class Commander {
  readonly store: RunStore
  readonly #owners: Owners
  readonly #parts: WorkflowParts
  /** Whether this program executes the workflow. */
  readonly #isRunner: boolean
  /** Undefined if the engine has no transactions of the application. */
  readonly #posted: PostedCommands | undefined
  #shards: Shards | undefined

  constructor(store: RunStore, owners: Owners, parts: WorkflowParts, isRunner: boolean) {
    this.store = store
    this.#owners = owners
    this.#parts = parts
    this.#isRunner = isRunner
    this.#posted = parts.driver.maps.getWithin && new PostedCommands(this)
  }

  get parts(): WorkflowParts {
    return this.#parts
  }

  get log(): WorkflowParts['log'] {
    return this.#parts.log
  }

  /** How many programs execute the workflow, as far as this one knows. */
  get programs(): number {
    const { network, entity } = this.#owners
    let count = this.#isRunner ? 1 : 0
    for (const { offers } of network.programs) if (offers.has(entity)) count++
    return count
  }

  /** Resolves when this program has met the others, so that `programs` is right. */
  async met(options: CallOptions): Promise<void> {
    await within(
      this.#owners.network.ready,
      'the search for other programs',
      endOfCall(this.#parts, options),
      this.#parts,
    )
  }

  /** Returns this random id, or a similar one if its shard is down. Only the first calls wait, to learn the shards. */
  workingId(id: string, options: CallOptions): string | Promise<string> {
    const choose = (shards: Shards): string => {
      this.#shards = shards
      return nameFrom(id, (each) => shards.isDown?.(shards.shardOf(each)) === true)
    }
    return this.#shards
      ? choose(this.#shards)
      : this.#parts.driver.transactions.shards(this.store.map, options).then(choose)
  }

  /** Makes a call that needs an existing run, whose start may still be a message. */
  reach<Result>(id: string, options: CallOptions, call: () => Promise<Result>): Promise<Result> {
    return this.#posted?.reach(id, options, call) ?? call()
  }

  /** Reads the head of a run, whose start may still be a message. */
  async headOf(id: string, options: CallOptions): Promise<Head | undefined> {
    const { head } = await this.store.readHead(id, options)
    if (head !== undefined || this.#posted === undefined) return head
    await this.#posted.hasten(id, options)
    return (await this.store.readHead(id, options)).head
  }

  start(id: string, command: Start, options: CallOptions): Promise<boolean> {
    return this.#traced(command, (start) => this.sendInOrder(id, start, options))
  }

  /** An owner of version 0.5.0 ignores the start in the question, so it gets two calls. */
  startAndAsk(id: string, command: Start, asked: Asked, options: CallOptions): Promise<End> {
    return this.#traced(command, (start) =>
      this.ask(id, { ...asked, start }, options).catch(async (error: unknown) => {
        if (!isTroupeError(error, 'NOT_FOUND') || error.outcome === 'unknown') throw error
        await this.send(id, start, options).catch((cause) => isTroupeError(cause, 'CONFLICT') || Promise.reject(cause))
        return this.ask(id, asked, options)
      }),
    )
  }

  /** Sends a start. The spans of its run belong to the present trace or to a new one. */
  #traced<Result>(command: Start, send: (start: Start) => Promise<Result>): Promise<Result> {
    const { tracer } = this.#parts
    const start = (): Promise<Result> => {
      const scope = tracer?.mayTrace === true ? tracer.scope : undefined
      return send(scope?.isSampled === true ? { ...command, trace: writeTraceparent(scope) } : command)
    }
    return traceWork(tracer, `start ${this.store.workflow}`, start, undefined)
  }

  /** Like `send`, but a signal follows those that transactions have committed: as a message, if no program takes them. */
  sendInOrder(id: string, command: Posted, options: CallOptions): Promise<boolean> {
    const posted = this.#posted
    if (posted === undefined || command.signal === undefined) return this.send(id, command, options)
    return posted
      .awaitSignals(id, options, () => this.programs === 0 && command.isUnchecked !== true)
      .then((isNext) => (isNext ? this.send(id, command, options) : posted.send(id, command, options).then(() => true)))
  }

  /** Resolves with whether the command has applied. Only an owner can check a command that is unchecked. */
  async send(id: string, command: Command, options: CallOptions): Promise<boolean> {
    const { clock } = this.#parts
    const { signal, deadline } = endOfCall(this.#parts, options)
    const mayJoin = command.type === 'start' || command.type === 'signal'
    if (mayJoin && this.#posted !== undefined && this.#parts.driver.isWithin?.() === true)
      return this.#posted.send(id, command, options).then(() => true)
    refuseWithin(this.#parts.driver, `the ${command.type} of a run`)
    const isForOwner = 'isUnchecked' in command
    // The tries that may have applied the command.
    let tries = 0
    const placed = (): void => {
      tries++
    }
    signal?.throwIfAborted()
    this.#parts.closed.throwIfAborted()
    for (let round = 0; ; round++) {
      const waitMs = pauseLength(TIMEOUTS, Math.floor(round / 2))
      const call = { timeout: Math.max(1, Math.min(waitMs, deadline - clock.now())), ...(signal && { signal }) }
      const isDirect = !isForOwner && (round % 2 === 1 || this.programs === 0)
      const earlier = tries
      try {
        return await (isDirect ? this.#write(id, command, call) : this.tellOwner(id, command, call, placed))
      } catch (error) {
        if (earlier > 0 || tries > 1) this.#throwIfRepeatRefused(id, command.type, error)
        const isGivenUp = signal?.aborted === true || isTroupeError(error, 'CLOSED')
        if (!isGivenUp && !isTransient(error)) throw error
        if (isTroupeError(error) && error.outcome === 'unknown') tries++
        if (isGivenUp || clock.now() >= deadline) throw this.#gaveUp(id, command, error, tries > 0)
        if (!isTroupeError(error, 'TIMEOUT')) await pause(this.#parts, retryDelay(this.#parts, round))
      }
    }
  }

  /** Resolves with the answer to an update or a query, which only a program with the code can give. */
  async ask(id: string, asked: Asked, options: CallOptions): Promise<End> {
    const { clock } = this.#parts
    const { signal, deadline } = endOfCall(this.#parts, options)
    let tries = 0
    const placed = asked.type === 'update' ? (): number => tries++ : undefined
    signal?.throwIfAborted()
    if (this.#posted !== undefined) await this.#posted.awaitSignals(id, options)
    for (let round = 0; ; await pause(this.#parts, retryDelay(this.#parts, round++))) {
      const call = { timeout: Math.max(1, Math.min(LONGEST_MS, deadline - clock.now())), ...(signal && { signal }) }
      const earlier = tries
      try {
        return (await this.#call(id, { handler: COMMAND, input: [NO_COMMAND, asked], placed }, call)) as End
      } catch (error) {
        if (earlier > 0 || tries > 1) this.#throwIfRepeatRefused(id, asked.type, error)
        const isGivenUp = signal?.aborted === true || isTroupeError(error, 'CLOSED')
        if (!isGivenUp && !isTransient(error)) throw error
        if (isGivenUp || clock.now() >= deadline)
          throw this.#gaveUp(id, { type: asked.type, isUnchecked: true }, error, tries > 0)
      }
    }
  }

  /** Kills a run whose history is damaged, so that its owner cannot load it. */
  killDamaged(id: string, options: CallOptions): Promise<boolean> {
    return this.#write(id, { type: 'kill', number: 0 }, options, true)
  }

  tellOwner(id: string, command: Command, options: CallOptions, placed?: () => void): Promise<boolean> {
    this.#parts.activity?.touch(this.store.workflow, id)
    return this.#call(id, { handler: COMMAND, input: [command], placed }, options) as Promise<boolean>
  }

  /** Resolves with the number of unfinished children. An owner of version 0.5.0 takes only the first, and gives no number. */
  async tellOutcomes(id: string, first: Outcome, more: Outcome[]): Promise<number | undefined> {
    this.#parts.activity?.touch(this.store.workflow, id)
    const input = [first, { type: 'outcomes', more }]
    const open = await this.#call(id, { handler: COMMAND, input }, NO_OPTIONS)
    return typeof open === 'number' ? open : undefined
  }

  /** Commits a change without the owner. The change must send the message that lets the owner read the run again. */
  change<Result>(id: string, change: Change<Result>, options: CallOptions, skipsDamage = false): Promise<Result> {
    const { clock, closed } = this.#parts
    const { signal, deadline } = endOfCall(this.#parts, options)
    const isHeld = (): boolean => clock.now() < deadline && signal?.aborted !== true && !closed.aborted
    return new RunLog(this.store, id, { isHeld, options, skipsDamage }).write(change)
  }

  awaitEnd(id: string, options: CallOptions): Promise<End> {
    return this.#await(id, { handler: AWAIT_END, input: [] }, (head) => hasEnded(head) && endOf(head), options)
  }

  /** Resolves when the stream has the entry with this offset, or the run has ended. */
  async awaitEntry(id: string, offset: number, options: CallOptions): Promise<void> {
    const isThere = (head: Head): boolean => hasEnded(head) || (head.stream?.length ?? 0) > offset
    await this.#await(id, { handler: COMMAND, input: [NO_COMMAND, { type: 'entry', offset }] }, isThere, options)
  }

  /** Asks the owner, and now and then reads the run. Both say false if the wait goes on. */
  async #await<Answer>(
    id: string,
    asked: OwnerCall,
    answerOf: (head: Head) => Answer | false,
    { signal, timeout = Number.POSITIVE_INFINITY }: CallOptions,
  ): Promise<Answer> {
    refuseWithin(this.#parts.driver, 'the wait for a run')
    const read = async (): Promise<unknown> => {
      const { head } = await this.store.readHead(id, callOf())
      return head && answerOf(head)
    }
    const { clock } = this.#parts
    const deadline = clock.now() + timeout
    const left = (most: Millis): Millis => Math.max(1, Math.min(most, deadline - clock.now()))
    // Under fake timers, polling would slow a long wait down, and a pause might never end.
    const isFaked = this.#parts.scheduler.isFaked === true
    const callOf = (): CallOptions => ({ timeout: left(isFaked ? LONGEST_MS : WAIT_MS), ...(signal && { signal }) })
    for (let round = 0, isAsked = this.programs > 0; ; round++, isAsked = !isAsked && (isFaked || this.programs > 0)) {
      try {
        const answer = await (isAsked ? this.#call(id, asked, callOf()) : read())
        if (answer === undefined) throw notFound(this.store.nameOf(id))
        if (answer !== false) return answer as Answer
      } catch (error) {
        if (signal?.aborted === true || !isTransient(error)) throw error
      }
      if (clock.now() >= deadline) {
        const hint =
          this.programs === 0 ? '. This program knows none that lists the workflow in its option `workflows`' : ''
        const message = `${this.store.nameOf(id)} did not end within ${timeout} ms, and goes on: wait again${hint}`
        throw new TroupeError('TIMEOUT', message)
      }
      if (isAsked || (isFaked && round === 0)) continue
      await pause(this.#parts, left(this.programs > 0 ? retryDelay(this.#parts, round) : POLL_MS), signal)
    }
  }

  #write(id: string, command: Command, options: CallOptions, skipsDamage = false): Promise<boolean> {
    const isUrgent = command.type === 'kill' || command.type === 'cancel'
    const change = changeFor(command, this.store, (draft) => draft.post(id, { type: 'wake', alarm: 0, isUrgent }))
    return this.change(id, change, options, skipsDamage)
  }

  /** The router names an entity in its errors. Those of a run name the run themselves. */
  #call(id: string, { handler, input, placed }: OwnerCall, options: CallOptions): Promise<unknown> {
    return this.#owners.call({ id, handler, input, placed }, options, undefined).catch((error: unknown) => {
      if (!isTroupeError(error) || error === options.signal?.reason) throw error
      const { code, message, cause, outcome } = error
      const { entity, id: _id, ...details } = error.details
      const own =
        code === 'TIMEOUT'
          ? `no program has answered for ${this.store.nameOf(id)} in time: try again, or allow more time`
          : message.replace(`${String(entity)} '${id}': `, '')
      throw new TroupeError(code, own, { cause, outcome, details })
    })
  }

  /** The refusal of a repeat says nothing about the tries before it. */
  #throwIfRepeatRefused(id: string, type: string, cause: unknown): void {
    if (isDenial(cause)) throw deniedRepeat(cause)
    if (!isTroupeError(cause, 'NOT_FOUND')) return
    const message = `${this.store.nameOf(id)} does not exist. If it has just expired or been deleted, it may have got the ${type}: check the id, and the effects of the run`
    throw new TroupeError('NOT_FOUND', message, { cause, outcome: 'unknown' })
  }

  #gaveUp(
    id: string,
    command: { readonly type: string; readonly isUnchecked?: boolean },
    cause: unknown,
    mayHaveApplied: boolean,
  ): unknown {
    const { type } = command
    const name = this.store.nameOf(id)
    const { workflow } = this.store
    const lacksProgram = this.programs === 0 && 'isUnchecked' in command
    const lack = `no running program lists workflow '${workflow}' in the option \`workflows\` of open`
    if (mayHaveApplied) {
      const remedy = `read its status, or repeat the call${type === 'update' ? ' with the same `deduplicate`' : ''}`
      const message = `the ${type} of ${name} may have happened${lacksProgram ? `, and now ${lack}` : ''}: ${remedy}`
      const details = { operationId: UNKNOWABLE_OPERATION, id }
      return new TroupeError('OUTCOME_UNKNOWN', message, { cause, details })
    }
    if (!lacksProgram || !isTroupeError(cause, 'TIMEOUT')) return cause
    const message = `${lack}, so none can check the ${type}: start one`
    return new TroupeError('UNREACHABLE', message, { cause, details: { workflow } })
  }
}
