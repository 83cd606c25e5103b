/** Takes the messages of a workflow: starts runs, brings commands to their owners, and serves the gates. */

import { isTroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { FIRING_HEADER } from '../../../contract/model/rules.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { QueueHandle } from '../../message/queue/queue-handle.ts'
import type { QueueMessage } from '../../message/queue.ts'
import type { HandlerContext } from '../../message/worker/handler.ts'
import { isRefusal } from '../definition/define.ts'
import { checkRunId } from '../definition/limits.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { alarmDelay, type Command, type Mail, mailOf } from '../history/mail.ts'
import { Gate, stalledGates } from '../owner/gate.ts'
import { STARTED_KEEP_MS } from '../run/execution.ts'
import type { WorkflowParts } from '../run/host.ts'
import type { Commander } from './commander.ts'

const OPTIONS = { concurrency: 128, consumer: 'workflows' } as const
const AGAIN_MS: Millis = 5000
/** An alarm that comes less than this too early wakes its run, because clocks differ. */
const EARLY_MS: Millis = 1000

export class MailWorker {
  readonly #definition: WorkflowDefinition
  readonly #commander: Commander
  readonly #parts: WorkflowParts

  constructor(definition: WorkflowDefinition, commander: Commander, parts: WorkflowParts) {
    this.#definition = definition
    this.#commander = commander
    this.#parts = parts
  }

  begin(): void {
    const { name, queue } = this.#definition
    new QueueHandle(mailOf(name), this.#parts).work(
      ({ key, value }, context) => this.#take(key, value, context),
      OPTIONS,
    )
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
      await pauseUnlessAborted(parts, AGAIN_MS, parts.ending)
  }

  /** All messages of a schedule have the same key, so their runs are named after the schedule and the time. */
  async #start({ id, key, value, headers }: QueueMessage<unknown>): Promise<void> {
    const run = headers[FIRING_HEADER] ?? (key || id)
    checkRunId(run)
    const input = this.#commander.store.values.encode(value, 'the input of a run')
    await this.#commander.start(run, { type: 'start', input, keep: STARTED_KEEP_MS, isUnchecked: true }, NO_OPTIONS)
  }

  async #take(key: string, mail: Mail, context: HandlerContext): Promise<void> {
    if (mail.type === 'expire') return this.#commander.store.expirePages(mail, mail.ttl)
    if (mail.type === 'enter' || mail.type === 'leave' || mail.type === 'tick')
      return new Gate(this.#definition, this.#commander.store, key, context).take(mail)
    if (mail.type === 'wake' && mail.alarm > (await this.#commander.store.time(key, NO_OPTIONS)) + EARLY_MS)
      return this.#postpone(key, mail.alarm, context)
    const hasApplied = await this.#commander.tellOwner(key, mail, NO_OPTIONS).catch((error: unknown) => {
      if (!isRefusal(error)) throw error
      this.#refused(key, mail, error, context)
      return false
    })
    if (hasApplied === true || mail.type !== 'permit') return
    const { id, gates } = mail.ticket
    for (const gate of gates) context.emit(mailOf(this.#definition.name), { type: 'leave', ticket: id }, { key: gate })
  }

  /** Sends an early alarm again if its run still needs it. The run stays asleep. */
  async #postpone(id: string, alarm: WallMillis, context: HandlerContext): Promise<void> {
    const { head } = await this.#commander.store.readHead(id, NO_OPTIONS)
    if (head?.alarm !== alarm) return
    const delay = alarmDelay(head, this.#parts.engineClock.wallTime())
    context.emit(mailOf(this.#definition.name), { type: 'wake', alarm }, { key: id, delay })
  }

  /** Tells a parent that its child could not start. The parent of a detached child does not listen. */
  #refused(id: string, command: Command, error: unknown, context: HandlerContext): void {
    if (command.type !== 'start') return
    const { parent } = command
    const { store } = this.#commander
    if (parent !== undefined) {
      const value = store.values.encodeError(error)
      context.emit(mailOf(parent.workflow), { type: 'outcome', parent, isDone: false, value }, { key: parent.id })
    } else if (isTroupeError(error)) {
      const message = `the detached ${store.nameOf(id)} has not started: ${error.message}`
      this.#parts.log?.add({ level: 'warn', module: `workflow:${store.workflow}`, code: error.code, message })
    }
  }
}
