/** Flows, and the results of messages. */

import { checkInteger } from '../../../base/argument.ts'
import { PARENT_HEADER } from '../../../base/binary/headers.ts'
import { CHILDREN_LIMIT } from '../../../base/limit.ts'
import type {
  CallOptions,
  DeathReason,
  EndOfChild,
  Flows,
  OutgoingChild,
  OutgoingFlow,
  OutgoingMessage,
  Sent,
} from '../../../contract/contract.ts'
import { headerOf, NO_RESULT } from '../../../contract/convention/flow.ts'
import { messageId, readMessageId } from '../../../contract/convention/message.ts'
import { deadLetter, removedMessage } from '../../../contract/errors.ts'
import type { Statement } from '../connection/database.ts'
import { bytesOf } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import { rowsOf } from '../part/busy-rows.ts'
import type { PostgresParts } from '../part/parts.ts'
import { refusalOf } from '../write/committing.ts'
import { columnsOf, storable } from '../write/sending.ts'
import { Endings } from './endings.ts'
import type { PostgresMessages } from './messages.ts'

const SEND: Statement = {
  text: `SELECT * FROM @.send_family(${Array.from({ length: 13 }, (_, at) => `$${at + 1}`).join(', ')})`,
  isWrite: true,
}
export const CHILD_COLUMNS =
  'result, ending, dead_queue AS "deadQueue", dead_id AS "deadId", death, last_error AS "lastError"'
const CHILDREN: Statement = {
  text: `SELECT ${CHILD_COLUMNS} FROM @.children WHERE queue = $1 AND flow = $2 ORDER BY child`,
  isWrite: false,
}
const REMOVED: Statement = {
  text: `SELECT FROM @.removals WHERE queue = $1 AND NOT is_bound AND id = $2
    UNION ALL SELECT FROM @.removals WHERE queue = $1 AND is_bound AND id >= $2 AND until > @.clock() LIMIT 1`,
  isWrite: false,
}

/** A row of the table `children`. Only a dead child has the last four columns. */
export interface ChildRow {
  /** Null until the child has ended. */
  readonly result: Uint8Array | null
  readonly ending: EndOfChild['state']
  readonly deadQueue: string
  readonly deadId: bigint
  readonly death: DeathReason
  readonly lastError: Uint8Array | null
}

export function endOf({ result, ending: state, ...dead }: ChildRow): EndOfChild | undefined {
  if (result === null) return undefined
  if (state !== 'dead') return state === 'done' ? { state, result } : { state }
  const { deadQueue, deadId, death, lastError } = dead
  return { state, queue: deadQueue, id: messageId(0, Number(deadId)), death, lastError: lastError ?? undefined }
}

export class PostgresFlows implements Flows {
  readonly #parts: PostgresParts
  readonly #messages: PostgresMessages
  readonly #endings: Endings

  constructor(parts: PostgresParts, messages: PostgresMessages) {
    this.#parts = parts
    this.#messages = messages
    this.#endings = new Endings(parts)
  }

  async sendFlow({ queue, name, message, children }: OutgoingFlow, options: CallOptions): Promise<Sent> {
    checkInteger('the number of children', children.length, 1, CHILDREN_LIMIT)
    const { database, defined, own, notifier } = this.#parts
    own.refuse('a flow')
    const queues = [queue, ...children.map((child) => child.queue)]
    for (const each of queues) await defined.define(each)
    const asChild = ({ message: child, ifDead }: OutgoingChild, at: number): OutgoingMessage => {
      const header = headerOf({ shard: 0, child: at, flow: name, queue: queue.name, ifDead })
      return { ...child, headers: { ...child.headers, [PARENT_HEADER]: header } }
    }
    const messages = [message, ...children.map(asChild)]
    const targets = queues.map((each) => each.name)
    const values = [
      bytesOf(name),
      ['wait', ...children.map(({ ifDead = 'wait' }) => ifDead)],
      targets,
      ...columnsOf(messages.map((each) => storable(each, database.values))),
    ]
    try {
      const { id, isDuplicate } = await this.#parts.busy.pass(rowsOf(targets, messages), options, (call) =>
        database.one<{ id: bigint; isDuplicate: boolean }>(call, SEND, values),
      )
      for (const each of new Set(targets)) notifier.notify(topicOf('queue', each))
      return { id: messageId(0, Number(id)), isDuplicate, receipt: database.receipt }
    } catch (error) {
      throw refusalOf(error, name)
    }
  }

  async children(queue: string, id: string, options: CallOptions): Promise<readonly (Uint8Array | undefined)[]> {
    const ends = await this.outcomes(queue, id, options)
    return ends.map((end) => end && (end.state === 'done' ? end.result : NO_RESULT))
  }

  async outcomes(queue: string, id: string, options: CallOptions): Promise<readonly (EndOfChild | undefined)[]> {
    const { number } = readMessageId(id, 1)
    return (await this.#parts.database.query<ChildRow>(options, CHILDREN, [queue, number])).map(endOf)
  }

  result(queue: string, id: string, options: CallOptions): Promise<Uint8Array | undefined> {
    const late = `message ${id} of '${queue}' was not done when the timeout passed: ask for its result again`
    const { database } = this.#parts
    const wait = async (signal: AbortSignal): Promise<Uint8Array | undefined> => {
      for (const { number } = readMessageId(id, 1); ;) {
        const result = await this.#endings.wait(queue, number, signal)
        if (result !== null) return result
        const message = await this.#messages.inspect(queue, id, { signal, timeout: Number.POSITIVE_INFINITY })
        if (message === undefined && (await database.run(REMOVED, [queue, number], signal)).length > 0)
          throw removedMessage(queue, id)
        if (message === undefined || message.state === 'done') return message?.result
        if (message.state === 'dead') throw deadLetter(queue, message)
      }
    }
    return database.calls.run(options, wait, late)
  }
}
