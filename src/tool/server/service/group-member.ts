/**
 * A member of a consumer group that the server keeps for a client. The member has one batch at a time, and repeats it
 * until the client commits it. So a lost answer loses no record.
 */

import { waitAtMost } from '../../../api/data/waiting.ts'
import type { TopicBatch, TopicRecord } from '../../../api/message/topic.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { DeliveredRecord } from '../schema/answer/topics.ts'
import { valueOrReason } from '../schema/json-value.ts'
import type { Held, Holdings, Settlement } from './holdings.ts'

/** The records of a batch travel between servers as JSON in pieces, because a message may have 1 MiB. */
const PIECE_BYTES = 1_000_000

interface OfMember {
  readonly member: string
  /** The group to which the member must belong. */
  readonly place: string
}

interface OfBatch extends OfMember {
  /** The number of the batch within its member. */
  readonly batch: number
}

interface Poll extends OfMember {
  readonly wait: Millis
  readonly lease: Millis
}

/** A batch without its records. */
interface Offered {
  readonly batch: number
  readonly pieces: number
}

/** The questions to the server that keeps a member. Each fails with `FENCED` if the member has ended. */
export interface MemberQuestions {
  readonly nextBatch: { readonly input: Poll; readonly answer: Offered | undefined }
  readonly batchPiece: { readonly input: OfBatch & { readonly piece: number }; readonly answer: Uint8Array }
  /** Answers with the number of the records that were not committed before. */
  readonly commitBatch: { readonly input: OfBatch; readonly answer: number }
}

type MemberAnswers = {
  readonly [Name in keyof MemberQuestions]: (
    input: MemberQuestions[Name]['input'],
  ) => Promise<MemberQuestions[Name]['answer']>
}

interface OpenBatch {
  readonly number: number
  readonly source: TopicBatch<unknown>
  readonly json: Uint8Array
}

export class HttpGroupMember implements Held {
  readonly place: string
  readonly #ports: TimePorts
  readonly #ending = new AbortController()
  readonly #batches: AsyncIterator<TopicBatch<unknown>>
  #open: OpenBatch | undefined
  #reading: Promise<void> | undefined
  #count = 0
  /** The number of the batch that was committed last. */
  #committed = 0

  constructor(place: string, ports: TimePorts, subscribe: (signal: AbortSignal) => AsyncIterable<TopicBatch<unknown>>) {
    this.place = place
    this.#ports = ports
    this.#batches = subscribe(this.lost)[Symbol.asyncIterator]()
  }

  get lost(): AbortSignal {
    return this.#ending.signal
  }

  async release(): Promise<void> {
    this.#ending.abort(ended())
    await this.#batches.return?.()
  }

  expire(): Promise<void> {
    return this.release()
  }

  async settle({ outcome, lease = 0 }: Pick<Settlement, 'outcome' | 'lease'>): Promise<Millis> {
    if (outcome === 'extend') return lease
    await this.release()
    return 0
  }

  /** Waits for a batch, unless one is open. The end of the wait leaves the read under way for the next call. */
  async next(wait: Millis): Promise<Offered | undefined> {
    if (this.#open?.source.signal.aborted === true) this.#open = undefined
    if (this.#open === undefined) {
      this.#reading ??= this.#read()
      await waitAtMost(this.#ports, wait, this.#reading)
    }
    return this.#open && { batch: this.#open.number, pieces: Math.ceil(this.#open.json.length / PIECE_BYTES) }
  }

  piece(batch: number, at: number): Uint8Array {
    return this.#batch(batch).json.slice(at * PIECE_BYTES, (at + 1) * PIECE_BYTES)
  }

  async commit(batch: number): Promise<number> {
    if (batch === this.#committed) return 0
    const open = this.#batch(batch)
    await open.source.commit()
    this.#committed = Math.max(this.#committed, batch)
    if (this.#open === open) this.#open = undefined
    return open.source.records.length
  }

  #batch(number: number): OpenBatch {
    if (this.#open?.number === number) return this.#open
    throw new TroupeError('FENCED', 'this batch is no longer yours: receive the next one')
  }

  async #read(): Promise<void> {
    try {
      const { done, value: source } = await this.#batches.next()
      if (done === true) throw ended()
      const json = new TextEncoder().encode(JSON.stringify(source.records.map(deliveredRecord)))
      this.#open = { number: ++this.#count, source, json }
      this.#reading = undefined
    } catch (error) {
      await this.release()
      throw error
    }
  }
}

export function memberAnswers(holdings: Holdings): MemberAnswers {
  const find = ({ member, place }: OfMember): HttpGroupMember => {
    const found = holdings.find(member, place)
    if (found instanceof HttpGroupMember) return found
    throw ended()
  }
  return {
    nextBatch: async (poll) => {
      const { member: receipt, place, wait, lease } = poll
      const member = find(poll)
      await holdings.settle({ receipt, outcome: 'extend', lease: wait + lease }, place)
      const offered = await member.next(wait)
      await holdings.settle({ receipt, outcome: 'extend', lease }, place)
      return offered
    },
    batchPiece: async (asked) => find(asked).piece(asked.batch, asked.piece),
    commitBatch: async (asked) => find(asked).commit(asked.batch),
  }
}

function deliveredRecord({ partition, offset, key, time, headers, value }: TopicRecord<unknown>): DeliveredRecord {
  return { partition, offset: Number(offset), key, time, headers, ...valueOrReason(value) }
}

function ended(): TroupeError {
  return new TroupeError('FENCED', 'this member has left its group, or its lease is over: receive again')
}
