/** Fences a restoration or its cancellation against later runs: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { COMMAND, type CommandReply, decodeCommandReply } from '../../format/command/command.ts'
import { MARK_COMMAND, writeMark } from '../../format/command/map-mark.ts'
import {
  EPOCHS_IN_ROUND,
  type Epoch,
  encodeRestore,
  NO_EPOCH,
  type RestoreStep,
  roundOf,
} from '../../format/command/restore.ts'
import type { Part } from '../../format/command/transaction.ts'
import { listRangedMaps } from '../map/list.ts'
import { MigrationShards } from '../migration/shards.ts'
import { encodeValue, idempotentVerb, TRANSACTION } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, SendAgain } from '../route/operation.ts'
import { type ChangeEffect, changePart } from '../route/parts.ts'
import type { Router } from '../route/router.ts'

/** Range shards keep the epoch as the step of this map's mark, because they pass their marks on with their keys. */
const MARKED = 'troupe/restore'
const ALL = { from: '', until: '' }

/** A step of the restoration. Each may be sent again, so it needs no session. */
const RESTORE = idempotentVerb(COMMAND.restore, encodeValue, (bytes): CommandReply => {
  const reply = decodeCommandReply(bytes)
  if (reply.status === 'overloaded') throw new SendAgain(false)
  if (reply.status === 'busy') throw overtaken()
  if (reply.status === 'unsupported' || reply.status === 'malformed') throw refusal(reply.status, 0)
  return reply
})

const MARK = idempotentVerb(MARK_COMMAND.mark, encodeValue, (bytes): void => {
  const { status, revision } = decodeCommandReply(bytes)
  if (status !== 'ok') throw status === 'fenced' ? overtaken() : refusal(status, revision)
})

export class RestoreEpoch {
  readonly number: Epoch
  readonly #router: Router
  readonly #shards: MigrationShards
  readonly #options: CallOptions
  #isTaken = false
  #inRanges: Promise<void> | undefined

  /** Returns the epoch after the present one. Nobody can take it once another run has taken one. */
  static async next(router: Router, options: CallOptions): Promise<RestoreEpoch> {
    await router.whenReady(options)
    const none = new RestoreEpoch(router, NO_EPOCH, options)
    const round = roundOf((await none.step(0, { type: 'lastEpoch', backup: 1 })).revision) + 1
    return new RestoreEpoch(router, round * EPOCHS_IN_ROUND + (randomId(router.random) % EPOCHS_IN_ROUND), options)
  }

  constructor(router: Router, number: Epoch, options: CallOptions) {
    this.number = number
    this.#router = router
    this.#shards = new MigrationShards(router)
    this.#options = options
  }

  /** Ends all earlier epochs, and resolves with the answers of the hash shards. The first one decides between two runs. */
  async take(check: RestoreStep): Promise<readonly CommandReply[]> {
    this.#isTaken = true
    await this.confirm()
    const replies = await this.inAll(check)
    if (this.#router.routes.ranges.length > 0) await this.#takeInRanges()
    return replies
  }

  /** Rejects with `FENCED` if a later run has begun. */
  async confirm(): Promise<void> {
    await this.step(0, { type: 'lastEpoch', backup: 1 })
  }

  step(shard: number, step: RestoreStep): Promise<CommandReply> {
    const epoch = this.#isTaken ? this.number : NO_EPOCH
    return this.#router.ask(RESTORE, shard, this.#options, (writer) => encodeRestore(writer, { ...step, epoch }))
  }

  inAll(step: RestoreStep): Promise<readonly CommandReply[]> {
    return allEnded(this.#router.shards.map((shard) => this.step(shard, step)))
  }

  /** Changes a key of a range shard, which is given as its map stores it. */
  async write(change: ChangeEffect): Promise<void> {
    await this.#takeInRanges()
    const fence: Part = {
      kind: MARK_COMMAND.expectStep,
      encode: (writer) => {
        writer.text(MARKED)
        writer.u53(this.number)
      },
    }
    const value = this.#router.bodies.transaction([fence, changePart(change)])
    try {
      await this.#router.submit(new Operation(TRANSACTION, { map: change.map, key: change.key, value }), this.#options)
    } catch (error) {
      throw isTroupeError(error, 'FENCED') ? overtaken() : error
    }
  }

  /** Deletes all keys of the range shards. */
  async clearRanges(): Promise<void> {
    const all = { ...this.#options, reverse: false, limit: Number.POSITIVE_INFINITY }
    for (const { name: map } of await listRangedMaps(this.#router, this.#options))
      for await (const entries of this.#shards.ranged.scan(map, ALL, all))
        await allEnded(entries.map(({ key }) => this.write({ type: 'delete', map, key })))
  }

  #takeInRanges(): Promise<void> {
    const mark = (shard: number): Promise<void> =>
      this.#router.ask(MARK, shard, this.#options, (writer) =>
        writeMark(writer, [MARKED, { state: 'open', step: this.number }]),
      )
    const take = async (): Promise<void> => {
      await this.#shards.ranged.whenReady(this.#options)
      await this.#shards.inRangeShards(this.#options, mark)
      // A later run may have found no range shard to mark.
      await this.confirm()
    }
    this.#inRanges ??= take()
    return this.#inRanges
  }
}

export function overtaken(): TroupeError {
  return new TroupeError(
    'FENCED',
    'another run has taken this restoration over, or has cancelled it: let that one finish',
  )
}
