/** Reads which messages of a queue consumers hold. Only the leader of each shard knows. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions, MessageHolder } from '../../../contract/contract.ts'
import { type HeldFacts, type HeldPage, writeConsumersRequest } from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { type Bodies, leaderVerb } from '../route/body.ts'
import { readJson } from '../route/json.ts'
import { Operation } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

const HELD = leaderVerb(OPERATION.consumers, readHeld)

export interface HeldPorts {
  readonly router: Router
  readonly bodies: Bodies
  readonly wallTime: () => number
}

/** A message that a consumer holds, with its number in the shard. */
export interface Held {
  readonly number: number
  readonly holder: MessageHolder
}

export async function askHeld(
  { router, bodies, wallTime }: HeldPorts,
  { queue, shard }: { readonly queue: string; readonly shard: number },
  held: HeldPage,
  options: CallOptions,
): Promise<readonly Held[]> {
  const value = bodies.write((writer) => writeConsumersRequest(writer, { queue, held }))
  const found = await router.submit(new Operation(HELD, { shard, value }), options)
  const now = wallTime()
  return found.map(({ id, attempt, consumer, begunMs }) => ({
    number: id,
    holder: { consumer, attempt, startedAt: begunMs === undefined ? undefined : now - begunMs },
  }))
}

/** Finds the holder of one message. Undefined if nobody holds it, or if a leader of version 0.1.0 cannot tell. */
export async function askHolder(
  ports: HeldPorts,
  { queue, shard, number }: { readonly queue: string; readonly shard: number; readonly number: number },
  options: CallOptions,
): Promise<MessageHolder | undefined> {
  try {
    const [held] = await askHeld(ports, { queue, shard }, { after: number - 1, limit: 1 }, options)
    return held?.number === number ? held.holder : undefined
  } catch (error) {
    if (isTroupeError(error, 'UNSUPPORTED')) return undefined
    throw error
  }
}

/** Reads the answer of a leader. A leader of version 0.1.0 answers with consumers instead of messages. */
function readHeld(bytes: Uint8Array): readonly HeldFacts[] {
  const facts = readJson(bytes, 'a list of held messages')
  if (Array.isArray(facts) && facts.every(isHeld)) return facts
  throw new TroupeError(
    'UNSUPPORTED',
    'a node with an older version cannot list the messages that workers are handling: upgrade all nodes',
  )
}

function isHeld(facts: unknown): facts is HeldFacts {
  return typeof facts === 'object' && facts !== null && 'id' in facts && 'attempt' in facts
}
