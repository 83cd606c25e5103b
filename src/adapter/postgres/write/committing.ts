/** Acknowledges a message together with everything that its handler has changed, in one transaction. */

import type { Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { CallOptions, Effect } from '../../../contract/contract.ts'
import { parentOf } from '../../../contract/convention/flow.ts'
import { changedRange, checkChildResult, queueFull, staleDelivery, wrongRevision } from '../../../contract/errors.ts'
import { countdown } from '../../shared/calls.ts'
import type { PostgresBatches } from '../connection/batches.ts'
import type { Statement } from '../connection/database.ts'
import { causeOf } from '../connection/failure.ts'
import { topicOf } from '../connection/notifier.ts'
import { claimsIds, rowsOf } from '../part/busy-rows.ts'
import type { PostgresParts } from '../part/parts.ts'
import { topicRefusalOf } from '../part/topic-rules.ts'
import { effectsPassLine, effectValues, parametersAfter, prepareEffects } from './effects.ts'
import { wholeOf } from './sending.ts'
import { type Lease, surely } from './settling.ts'
import type { Finish } from './shared-finishes.ts'
import type { PostgresWrites } from './writes.ts'

const COMMIT: Statement = { text: `SELECT @.finish(${parametersAfter(6)})`, isWrite: true }
/** Adds the conditions that no open transaction holds the message, and then another. */
const commitIf = (condition: string): Statement => ({
  text: `${COMMIT.text} WHERE CASE WHEN (SELECT @.claim_rows(ARRAY[$1], NULL, ARRAY[$2])) THEN ${condition} END`,
  isWrite: true,
})
const COMMIT_MESSAGES = commitIf(claimsIds(14, 'true'))
const COMMIT_KEYS = commitIf(effectsPassLine(6))

/** Stands for "for ever". A time plus this duration still fits a `bigint`. */
const FOR_EVER_MS: Millis = 2 ** 52

export interface CommitParts extends PostgresParts {
  readonly writes: PostgresWrites
  readonly finishes: PostgresBatches<Finish, boolean>
}

/** A message that is about to be acknowledged. */
export interface Committed extends Lease {
  readonly queue: string
}

export async function commit(
  parts: CommitParts,
  { queue, id, token }: Committed,
  effects: readonly Effect[],
  options: CallOptions,
): Promise<void> {
  const { database, notifier, line, writes, finishes } = parts
  const result = effects.find((effect) => effect.type === 'result')
  const arrived = effects.find((effect) => effect.type === 'arrive')
  if (arrived !== undefined) checkChildResult(arrived.value)
  // A flow also waits for a message that has replaced its child, or of which its child is a duplicate.
  const arrival = (arrived ?? result)?.value
  const resultMs = result && (wholeOf(result.keep) ?? FOR_EVER_MS)
  const own = [queue, id, token, arrival ?? null, result?.value ?? null, resultMs ?? null]
  const flow = arrived && parentOf(arrived.parent)
  const queues = [queue, ...(flow === undefined ? [] : [flow.queue])]
  const topics = [...queues.map((name) => topicOf('queue', name)), topicOf('room', queue)]
  const refuse = (error: unknown): never => {
    throw refusalOf(error, `0.${id}`)
  }
  const { current } = parts.own
  if (current !== undefined)
    return current.run(options, async (ask) => {
      const staged = await prepareEffects(parts, effects, (defining) => current.awaitRules(defining, ask))
      await ask(COMMIT, [...own, ...effectValues(staged, true)]).catch(refuse)
      current.notify([...topics, ...staged.topics])
    })
  const prepared = await prepareEffects(parts, effects)
  const changed = effects.filter((effect) => effect.type === 'set' || effect.type === 'delete')
  const earlier = changed.length === 0 ? undefined : writes.ended(changed)
  await surely(options, async (call) => {
    const left = countdown(call)
    if (earlier !== undefined) await database.calls.run(call, (signal) => orAborted(earlier, signal))
    const finish = { id, token, effects: prepared, arrival, result: result?.value, resultMs }
    if (await finishes.add(queue, finish, left())) return
    const values = [...own, ...effectValues(prepared)]
    const send = (alone: CallOptions): Promise<unknown> =>
      changed.length === 0
        ? database.query(alone, COMMIT_MESSAGES, values)
        : line.pass(changed, alone, (ticket, rest) => database.query(rest, COMMIT_KEYS, [...values, ticket]))
    const rows = [{ queue, number: id }, ...rowsOf(prepared.targets, prepared.messages)]
    await parts.busy.pass(rows, left(), send).catch(refuse)
  })
  for (const topic of [...topics, ...prepared.topics]) notifier.notify(topic)
}

/** Turns the errors that the SQL functions `finish` and `transact` raise into those of the driver contract. */
export function refusalOf(error: unknown, id: string): unknown {
  const { code, message = '', detail = '' } = causeOf(error)
  if (code === 'TFNCD') return staleDelivery(id)
  if (code === 'TCONF') return wrongRevision(BigInt(detail), BigInt(message))
  if (code === 'TRANG') return changedRange(message)
  return code === 'TFULL' ? queueFull(message) : topicRefusalOf(error)
}
