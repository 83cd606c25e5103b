/** Takes the messages of a workflow: starts runs, brings commands to their owners, and serves the gates. */

import { withJitter } from '../../../base/backoff.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { FIRING_HEADER } from '../../../contract/model/rules.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { QueueHandle } from '../../message/queue/queue-handle.ts'
import type { QueueMessage } from '../../message/queue.ts'
import type { HandlerContext } from '../../message/worker/handler.ts'
import { isRefusal, startsOf } from '../definition/define.ts'
import { checkRunId, STARTED_KEEP_MS } from '../definition/limits.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { End } from '../history/changes.ts'
import { notFound } from '../history/commands.ts'
import { type Head, hasEnded, type Parent } from '../history/head.ts'
import {
  alarmDelay,
  type Command,
  DELAYED_MS,
  emit,
  leaving,
  type Mail,
  mailOf,
  type SentSignal,
} from '../history/mail.ts'
import { callTitle, parseCall } from '../history/record.ts'
import { endOf, READING_MS, RunStore } from '../history/store.ts'
import { derived } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import { Gate, stalledGates } from '../owner/gate.ts'
import { hasLimits } from '../run/activation.ts'
import type { WorkflowParts } from '../run/host.ts'
import type { Commander } from './commander.ts'
import { headersOfSignal, SIGNAL_NAME_HEADER } from './committed-signal.ts'
import { deliverOutcomes } from './outcomes.ts'
import { retryChild } from './retry.ts'
import { isStartWaiting } from './waiting-starts.ts'

const OPTIONS = { concurrency: 128, consumer: 'workflows' } as const
const TICK_EVERY_MS: Millis = 5000
/** An alarm that comes less than this too early wakes its run, because clocks differ. */
const EARLY_MS: Millis = 1000
/** So many attempts of a signal wait for a start that is still on its way to its queue. They take about 5 s. */
const EARLY_ATTEMPTS = 10

export class MailWorker {
  readonly #definition: WorkflowDefinition
  readonly #commander: Commander
  readonly #parts: WorkflowParts
  /** The reads of parents that are under way, by their nonces. */
  readonly #parents = new Map<number, Promise<boolean>>()

  constructor(definition: WorkflowDefinition, commander: Commander, parts: WorkflowParts) {
    this.#definition = definition
    this.#commander = commander
    this.#parts = parts
  }

  begin(): void {
    const { name, queue } = this.#definition
    new QueueHandle(mailOf(name), this.#parts).work((message, context) => this.#take(message, context), OPTIONS)
    new QueueHandle(queue, this.#parts).work((message) => this.#start(message), OPTIONS)
    void this.#applyLimits()
  }

  /** Lets the lines move up to the limits of this program. It repeats that, because a former one may take the message. */
  async #applyLimits(): Promise<void> {
    const parts = this.#parts
    const mail = new QueueHandle(mailOf(this.#definition.name), parts)
    const tickAll = async (): Promise<boolean> => {
      let isDone = true
      for await (const key of stalledGates(this.#definition, parts)) {
        await mail.send({ type: 'tick' }, { key })
        isDone = false
      }
      return isDone
    }
    while (!parts.ending.aborted && !(await tickAll().catch(() => false)))
      await pauseUnlessAborted(parts, withJitter(TICK_EVERY_MS, parts.random), parts.ending)
  }

  /** All messages of a schedule have the same key, so their runs are named after the schedule and the time. */
  async #start({ id, key, value, headers, sentAt }: QueueMessage<unknown>): Promise<void> {
    const name = headers[SIGNAL_NAME_HEADER]
    if (name !== undefined) {
      const { values } = this.#commander.store
      const signal = { name, value: values.encode(value, `signal '${name}'`), number: derived(key, id, sentAt) }
      checkRunId(key)
      await this.#commander.tellOwner(key, { type: 'signal', signal, isUnchecked: true }, NO_OPTIONS)
      return
    }
    const run = headers[FIRING_HEADER] ?? (key || id)
    checkRunId(run)
    const input = this.#commander.store.values.encode(value, 'the input of a run')
    // A restore may deliver the message again, and the run then has the same idempotency keys.
    const nonce = derived(this.#definition.name, run, id, sentAt)
    const priority = await this.#priorityOf(id)
    await this.#commander.start(
      run,
      { type: 'start', input, nonce, priority, keep: STARTED_KEEP_MS, isUnchecked: true },
      NO_OPTIONS,
    )
  }

  /** A delivery does not tell the priority of its message. Only limits need it, so other workflows save the read. */
  async #priorityOf(message: string): Promise<number | undefined> {
    const { queue, options } = this.#definition
    if (!hasLimits(options.runs) && !hasLimits(options.steps)) return undefined
    return (await this.#parts.driver.messages.inspect(queue.name, message, NO_OPTIONS))?.priority
  }

  async #take({ id, key, value: mail, sentAt }: QueueMessage<Mail>, context: HandlerContext): Promise<void> {
    if (mail.type === 'expire') return this.#commander.store.expirePages(mail, mail.ttl)
    if (mail.type === 'enter' || mail.type === 'leave' || mail.type === 'tick')
      return new Gate(this.#definition, this.#commander.store, key, context).take({ id, key, value: mail, sentAt })
    if ('freed' in mail) return new Gate(this.#definition, this.#commander.store, mail.gate, context).free(mail.freed)
    // With a time from before a jump of the calendar, an alarm would be postponed by the whole jump.
    this.#parts.engineClock.reached(sentAt)
    if (mail.type === 'wake' && mail.alarm > (await this.#commander.store.time(key, NO_OPTIONS)) + EARLY_MS)
      return this.#postpone(key, mail.alarm, context)
    if (mail.type === 'wake' && mail.fork !== undefined) return this.#sweep(key, mail.fork)
    if (mail.type === 'start' && mail.isReport === true) return this.#notApplied(key, mail, context)
    if (mail.type === 'outcome' && mail.mayJoin === true)
      return deliverOutcomes(this.#commander, { id, key, value: mail, sentAt })
    if (mail.type === 'outcome') await new LargeValues(this.#commander.store).adopt(mail.value, mail.parent)
    if (mail.type === 'signal' || mail.type === 'outcome')
      return this.#deliver(key, { ...mail, sentAt: Math.floor(sentAt) }, context)
    if (mail.type === 'start' && mail.isAdopted === true) await retryChild(this.#commander, key, mail)
    const age = this.#parts.engineClock.wallTime() - sentAt
    if (age < DELAYED_MS || !(await this.#stopOrphan(key, mail))) await this.#deliver(key, mail, context)
  }

  /**
   * The message that stops a child comes after its start. So a child that has waited for a program first looks whether
   * its parent still wants it. Returns whether the command is void.
   */
  async #stopOrphan(id: string, command: Command): Promise<boolean> {
    if (command.type !== 'start' && !(command.type === 'wake' && command.alarm === 0)) return false
    if (command.type === 'start' && command.parent !== undefined && (await this.#isUnderWay(command.parent)))
      return false
    const { head } = await this.#commander.store.readHead(id, NO_OPTIONS)
    const parent = head === undefined && command.type === 'start' ? command.parent : head?.parent
    if (parent === undefined || (head !== undefined && head.version > 0)) return false
    const { head: above } = await new RunStore(parent.workflow, this.#parts).readHead(parent.id, NO_OPTIONS)
    if (above?.nonce === parent.nonce && !hasEnded(above)) return false
    const type = above?.state === 'killed' ? 'kill' : 'cancel'
    if (head !== undefined) await this.#commander.tellOwner(id, { type, number: 0, by: parent.nonce }, NO_OPTIONS)
    return head === undefined
  }

  /** The children that come during a read of their parent share it. */
  #isUnderWay({ workflow, id, nonce }: Parent): Promise<boolean> {
    return this.#parents.getOrInsertComputed(nonce, () =>
      new RunStore(workflow, this.#parts)
        .readHead(id, NO_OPTIONS)
        .then(({ head }) => head?.nonce === nonce && !hasEnded(head))
        .finally(() => this.#parents.delete(nonce)),
    )
  }

  async #deliver(key: string, mail: Command, context: HandlerContext): Promise<void> {
    try {
      if (!(await this.#commander.tellOwner(key, mail, NO_OPTIONS))) await this.#notApplied(key, mail, context)
      else if (mail.type === 'signal') report(mail.parent, { state: 'completed', value: NO_BYTES }, context)
    } catch (error) {
      if (!isRefusal(error)) throw error
      await this.#refused(key, mail, error, context)
    }
  }

  /** Deletes the pages of a fork that has failed. */
  async #sweep(id: string, fork: Pick<Head, 'nonce' | 'pages'>): Promise<void> {
    const { store } = this.#commander
    if ((await store.readHead(id, NO_OPTIONS)).head?.nonce !== fork.nonce) await store.expirePages(fork, READING_MS)
  }

  /** Sends an early alarm again if its run still needs it. The run stays asleep. */
  async #postpone(id: string, alarm: WallMillis, context: HandlerContext): Promise<void> {
    const { head } = await this.#commander.store.readHead(id, NO_OPTIONS)
    if (head?.alarm !== alarm) return
    const delay = alarmDelay(head, this.#parts.engineClock.wallTime())
    emit(context, { workflow: this.#definition.name, key: id, mail: { type: 'wake', alarm }, delay })
  }

  /** Handles a command that has come after the end of its run or its call. */
  async #notApplied(id: string, command: Command, context: HandlerContext): Promise<void> {
    const { store } = this.#commander
    if (command.type === 'permit') {
      for (const letter of leaving(store.workflow, command.ticket, true)) emit(context, letter)
    } else if (command.type === 'start') {
      const { head } = await store.readHead(id, NO_OPTIONS)
      const end = head && hasEnded(head) ? endOf(head) : this.#failureOf(notFound(store.nameOf(id)))
      report(command.parent, end, context)
    } else if (command.type === 'outcome' && !command.isDone && parseCall(command.parent.call).kind === 'send') {
      const why = this.#parts.log?.explain(store.values.decodeError(command.value))
      const message = `${store.nameOf(id)} has not awaited ${callTitle(command.parent.call)}, which was refused: ${why}`
      this.#parts.log?.add({ level: 'warn', module: `workflow:${store.workflow}`, code: 'SIGNAL_UNREAD', message })
    }
  }

  /** Nobody listens for a detached start. It goes to the workflow's queue, whose worker makes it a dead letter. */
  async #refused(id: string, command: Command, error: unknown, context: HandlerContext): Promise<void> {
    if (command.type !== 'start' && command.type !== 'signal') return this.#notApplied(id, command, context)
    if (command.type === 'signal' && command.isUnchecked === true && command.parent === undefined)
      return this.#untaken(id, command.signal, error, context)
    if (command.signal !== undefined && command.parent === undefined) {
      const message = `the signal '${command.signal.name}' of a committed transaction was refused: ${this.#parts.log?.explain(error)}`
      this.#parts.log?.add({
        level: 'warn',
        module: `workflow:${this.#definition.name}`,
        code: 'SIGNAL_UNREAD',
        message,
      })
    } else if (command.type === 'start' && command.parent === undefined)
      context.emit(startsOf(this.#definition.name), this.#commander.store.values.decode(command.input), {
        key: id,
        priority: command.priority ?? 0,
      })
    else report(command.parent, this.#failureOf(error), context)
  }

  /** A signal waits for the start of its run. Otherwise it goes the way of a refused start. */
  async #untaken(id: string, { name, value }: SentSignal, error: unknown, context: HandlerContext): Promise<void> {
    const { name: workflow } = this.#definition
    if (isTroupeError(error, 'NOT_FOUND')) {
      // The search reads the whole queue of starts, so most attempts do without it.
      if (context.attempt % EARLY_ATTEMPTS !== 0 || (await isStartWaiting(this.#parts, workflow, id))) throw error
    }
    // The queue of the definition has its rules for values, which may be what has refused this one.
    context.emit(startsOf(workflow), this.#commander.store.values.decode(value), {
      key: id,
      headers: headersOfSignal(name),
    })
  }

  #failureOf(error: unknown): End {
    return { state: 'failed', value: this.#commander.store.values.encodeError(error) }
  }
}

/** Tells another run how its call has ended. */
function report(parent: Parent | undefined, { state, value }: End, context: HandlerContext): void {
  if (parent === undefined) return
  const isDone = state === 'completed'
  emit(context, { workflow: parent.workflow, key: parent.id, mail: { type: 'outcome', parent, isDone, value } })
}
