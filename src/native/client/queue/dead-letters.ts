import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { LARGE_HEADER } from '../../../base/binary/headers.ts'
import { isTroupeError } from '../../../base/error.ts'
import { allEnded, inSteps } from '../../../call/steps.ts'
import type { CallOptions, InspectedMessage, NamedQueue } from '../../../contract/contract.ts'
import { movedMessage, readMessageId } from '../../../contract/convention/message.ts'
import { COMMAND } from '../../format/command/command.ts'
import { QUEUE_COMMAND } from '../../format/command/queue.ts'
import { encodeMessageId } from '../../format/command/queue-encode.ts'
import { type Bodies, commandVerb } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import type { EffectParts } from './effects.ts'

const FORGET = commandVerb(QUEUE_COMMAND.forget)
const TRANSACTION = commandVerb(COMMAND.transaction)

export interface DeadLetterPorts {
  readonly router: Router
  readonly bodies: Bodies
  readonly effects: EffectParts
}

/** Deletes or moves the given dead letters. Returns how many of them were still dead letters. See `Messages.forget`. */
export async function forgetAll(
  ports: DeadLetterPorts,
  queue: string,
  letters: readonly InspectedMessage[],
  options: CallOptions & { readonly to?: NamedQueue },
): Promise<number> {
  await ports.router.whenReady(options)
  const ends = await inSteps((step) => allEnded(letters.map((letter) => step(forget(ports, queue, letter, options)))))
  return ends.filter((isDone) => isDone).length
}

async function forget(
  { router, bodies, effects }: DeadLetterPorts,
  queue: string,
  letter: InspectedMessage,
  { to, ...options }: CallOptions & { readonly to?: NamedQueue },
): Promise<boolean> {
  const { shard, number } = readMessageId(letter.id, router.shards.length)
  const encode = (writer: ByteWriter): void => {
    encodeMessageId(writer, queue, number)
    writer.u53(Math.round((letter.diedAt ?? 0) * 1000))
  }
  if (to === undefined) {
    const { status } = await router.submit(new Operation(FORGET, { shard, value: bodies.write(encode) }), options)
    return status === 'ok'
  }
  // A payload that is stored in pieces belongs to its shard, so its message cannot be moved.
  if (letter.headers[LARGE_HEADER] !== undefined) return false
  const send = await effects.sendPart(to, movedMessage(letter), shard, options)
  const value = bodies.transaction([{ kind: QUEUE_COMMAND.forget, encode }, send])
  try {
    await router.submit(new Operation(TRANSACTION, { shard, value }), options)
    return true
  } catch (error) {
    if (isTroupeError(error, 'FENCED')) return false
    throw error
  }
}
