/** Sends several `set`s of one key as one transaction, and gives each caller its own answer. */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { Written } from '../../../contract/contract.ts'
import { COMMAND, decodeCommandReply, encodeHead } from '../../format/command/command.ts'
import { encodeWrite, kindOfWrite } from '../../format/command/key.ts'
import { beginPart, endPart } from '../../format/command/transaction.ts'
import { unknownOutcome } from './failure.ts'
import { Moved, Operation, type Verb } from './operation.ts'

export interface BatchPorts {
  /** Admits a transaction without a timeout and regardless of the limits: its members have both. */
  admit(transaction: Operation<unknown>): void
  send(operation: Operation<unknown>): void
  settle(operation: Operation<unknown>, answer: unknown): void
  /** Ends an operation, unless it has ended. */
  reject(operation: Operation<unknown>, error: unknown): void
}

/** Ends a transaction that was not executed and never will be. Its members can be sent in a new one. */
class Voided {}

/** The members keep their own timeouts and signals. The batch goes on until the last member has ended. */
export class WriteBatch {
  readonly #ports: BatchPorts
  readonly #first: Operation<unknown>
  readonly #ended: () => void
  /** The members whose callers wait. */
  readonly #waiting: Set<Operation<unknown>>
  /** The members in the transaction. They stay the same while a copy of it may be executed. */
  #parts = new Set<Operation<unknown>>()

  /** @param ended called once no member will be sent any more */
  constructor(ports: BatchPorts, members: readonly [Operation<unknown>, ...Operation<unknown>[]], ended: () => void) {
    this.#ports = ports
    this.#first = members[0]
    this.#ended = ended
    this.#waiting = new Set(members)
    for (const member of members) {
      const { reject } = member
      const leave = (error: unknown): void => {
        this.#leave(member, error)
        reject(error)
      }
      member.reject = leave
    }
  }

  /** Sends the waiting members in a new transaction. */
  send(): void {
    const { verb, map, key } = this.#first
    const encode: Verb<unknown>['encode'] = (writer, sent) => this.#encode(writer, sent)
    const decode: Verb<unknown>['decode'] = (bytes, sent) => this.#decode(bytes, sent)
    const transaction = new Operation({ operation: verb.operation, isWrite: true, encode, decode }, { map, key })
    const answered = (answer: unknown): void => this.#answered(answer as Partial<Written>)
    const failed = (error: unknown): void => this.#failed(transaction, error)
    transaction.resolve = answered
    transaction.reject = failed
    transaction.members = this.#waiting
    this.#parts = new Set(this.#waiting)
    for (const member of this.#parts) member.batch = transaction
    this.#ports.admit(transaction)
    this.#ports.send(transaction)
  }

  #encode(writer: ByteWriter, transaction: Operation<unknown>): void {
    encodeHead(writer, COMMAND.transaction, transaction)
    writer.u16(this.#parts.size)
    for (const member of this.#parts) {
      const start = beginPart(writer, kindOfWrite(member))
      encodeWrite(writer, member)
      endPart(writer, start)
      // The leader attaches a trace to the revision in its answer, which is that of the last part.
      transaction.trace = member.trace
    }
  }

  /** A transaction answers like its last `set`. */
  #decode(bytes: Uint8Array, transaction: Operation<unknown>): unknown {
    const status = bytes.length > 0 ? decodeCommandReply(bytes).status : undefined
    // In a new session, the transaction would not have the id that a caller was told.
    const losesId = status === 'expired' && transaction.isBound && !transaction.isExposed
    if (status === 'cancelled' || losesId) throw new Voided()
    return this.#first.verb.decode(bytes, transaction)
  }

  /** The parts of a transaction get consecutive revisions. With `ack: 'leader'`, the answer may have none. */
  #answered(answer: Partial<Written>): void {
    const { revision } = answer
    let later = BigInt(this.#parts.size)
    for (const member of this.#parts) {
      later--
      if (this.#waiting.delete(member))
        this.#ports.settle(member, revision === undefined ? { ...answer } : { ...answer, revision: revision - later })
    }
    this.#ended()
  }

  #failed(transaction: Operation<unknown>, error: unknown): void {
    const isMoved = error instanceof Moved
    if (this.#waiting.size > 0 && (error instanceof Voided || (isMoved && !transaction.isExposed))) {
      this.send()
      return
    }
    const failure = isMoved ? unknownOutcome(transaction, 'the key has moved to another shard', undefined) : error
    for (const member of this.#waiting) {
      this.#waiting.delete(member)
      this.#ports.reject(member, failure)
    }
    this.#ended()
  }

  /** Handles a member that ends before the transaction, by its timeout or signal. */
  #leave(member: Operation<unknown>, error: unknown): void {
    const transaction = member.batch
    if (!this.#waiting.delete(member) || transaction === undefined) return
    if (transaction.mayHaveHappened) {
      // The caller has the id of the transaction. So only the shard in that id may execute it, and must keep the reply.
      transaction.isBound = true
      transaction.source?.keep(transaction.sequence)
    } else this.#parts.delete(member)
    if (this.#waiting.size === 0) this.#ports.reject(transaction, error)
  }
}
