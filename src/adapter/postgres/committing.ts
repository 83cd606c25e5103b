/** Acknowledges a message together with everything that its handler has changed, in one transaction. */

import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, Effect } from '../../contract/contract.ts'
import { parentOf } from '../../contract/convention/flow.ts'
import { checkChildResult, staleDelivery, wrongRevision } from '../../contract/errors.ts'
import type { Statement } from './database.ts'
import { bytesArray, bytesOf, numbersArray } from './encoding.ts'
import { topicOf } from './notifier.ts'
import type { PostgresParts } from './parts.ts'
import { columnsOf, full, storable, wholeOf } from './sending.ts'
import { type Lease, surely } from './settling.ts'

const COMMIT: Statement = {
  text: `SELECT @.commit(${Array.from({ length: 21 }, (_, at) => `$${at + 1}`).join(', ')})`,
  isWrite: true,
}

/** Stands for "for ever". A time plus this duration still fits a `bigint`. */
const FOR_EVER_MS: Millis = 2 ** 52

/** A message that is about to be acknowledged. */
export interface Committed extends Lease {
  readonly queue: string
}

export async function commit(
  { database, defined, own, notifier }: PostgresParts,
  { queue, id, token }: Committed,
  effects: readonly Effect[],
  options: CallOptions,
): Promise<void> {
  const changes = effects.filter((effect) => effect.type === 'set' || effect.type === 'delete')
  const sent = effects.filter((effect) => effect.type === 'send')
  const result = effects.find((effect) => effect.type === 'result')
  const arrived = effects.find((effect) => effect.type === 'arrive')
  if (arrived !== undefined) checkChildResult(arrived.value)
  for (const effect of effects) if (effect.type === 'publish') throw unsupported()
  if (changes.length > 0) own.refuse('a change of a map')
  const messages = sent.map(({ message }) => storable(message, database.values))
  for (const target of sent) await own.leave(() => defined.define(target.queue))
  const values = [
    queue,
    id,
    token,
    arrived?.value ?? null,
    result?.value ?? null,
    result === undefined ? null : (wholeOf(result.keep) ?? FOR_EVER_MS),
    changes.map(({ map }) => map),
    bytesArray(changes.map(({ key }) => bytesOf(key))),
    bytesArray(changes.map((change) => (change.type === 'set' ? database.values.toStored(change.value) : undefined))),
    numbersArray(changes.map(({ ifRevision }) => ifRevision)),
    sent.map((target) => target.queue.name),
    ...columnsOf(messages),
  ]
  const flow = arrived && parentOf(arrived.parent)
  const queues = [queue, ...sent.map((target) => target.queue.name), ...(flow === undefined ? [] : [flow.queue])]
  const topics = queues.map((name) => topicOf('queue', name))
  const { client } = own
  const refuse = (error: unknown): never => {
    throw refusalOf(error, `0.${id}`)
  }
  if (client !== undefined) await database.runOn(client, COMMIT, values).catch(refuse)
  else {
    await surely(options, (call) => database.query(call, COMMIT, values).catch(refuse))
  }
  for (const topic of [...topics, topicOf('room', queue), ...changes.map(({ map }) => topicOf('map', map))]) {
    if (client === undefined) notifier.notify(topic)
    else await notifier.notifyWithin(client, topic)
  }
}

/** Turns the errors that the SQL function `commit` raises into those of the driver contract. */
export function refusalOf(error: unknown, id: string): unknown {
  const { code, message = '', detail = '' } = causeOf(error)
  if (code === 'TFNCD') return staleDelivery(id)
  if (code === 'TCONF') return wrongRevision(BigInt(detail), BigInt(message))
  return code === 'TFULL' ? full(message) : error
}

function causeOf(error: unknown): { readonly code?: string; readonly message?: string; readonly detail?: string } {
  return error instanceof TroupeError && error.cause instanceof Error ? error.cause : {}
}

function unsupported(): TroupeError {
  return new TroupeError('UNSUPPORTED', "the driver for PostgreSQL has no topics: use Troupe's own engine for them")
}
