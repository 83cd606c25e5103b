/** Takes the messages of a workflow: starts runs, brings commands to their owners, and serves the gates. */

import { isTroupeError } from '../../../base/error.ts'
import { FIRING_HEADER } from '../../../contract/model/rules.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { QueueHandle } from '../../message/queue/queue-handle.ts'
import type { QueueMessage } from '../../message/queue.ts'
import type { HandlerContext } from '../../message/worker/handler.ts'
import type { Commander } from '../call/commander.ts'
import { isRefusal } from '../definition/define.ts'
import { checkRunId } from '../definition/limits.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { type Command, type Mail, mailOf } from '../history/mail.ts'
import { STARTED_KEEP_MS } from '../run/execution.ts'
import type { WorkflowParts } from '../run/host.ts'
import { Gate } from './gate.ts'

const OPTIONS = { concurrency: 128, consumer: 'workflows' } as const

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
  }

  /** All messages of a schedule have the same key, so each gets an id of its own. */
  async #start({ id, key, value, headers }: QueueMessage<unknown>): Promise<void> {
    const run = key === '' || headers[FIRING_HEADER] !== undefined ? id : key
    checkRunId(run)
    const input = this.#commander.store.values.encode(value, 'the input of a run')
    await this.#commander.start(run, { type: 'start', input, keep: STARTED_KEEP_MS, isUnchecked: true }, NO_OPTIONS)
  }

  async #take(key: string, mail: Mail, context: HandlerContext): Promise<void> {
    if (mail.type === 'expire') return this.#commander.store.expirePages(mail, mail.ttl)
    if (mail.type === 'enter' || mail.type === 'leave' || mail.type === 'tick')
      return new Gate(this.#definition, this.#parts, key, context).take(mail)
    const hasApplied = await this.#commander.tellOwner(key, mail, NO_OPTIONS).catch((error: unknown) => {
      if (!isRefusal(error)) throw error
      this.#refused(key, mail, error, context)
      return false
    })
    if (hasApplied === true || mail.type !== 'permit') return
    const { id, gates } = mail.ticket
    for (const gate of gates) context.emit(mailOf(this.#definition.name), { type: 'leave', ticket: id }, { key: gate })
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
