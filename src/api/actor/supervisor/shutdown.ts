/** Ends children: politely first, then by force. */

import { isTroupeError } from '../../../base/error.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { Program } from '../process/program.ts'
import { targetOf } from '../process/reference.ts'
import { Self } from '../process/self.ts'
import type { ChildRules } from './child.ts'

/** Asks a child to end, kills it if it takes too long, and resolves after its end. */
export async function shutDown(self: Self, actor: ActorRef, shutdown: ChildRules['shutdown']): Promise<void> {
  const ended = actor.ended(shutdown === 'kill' ? undefined : { timeout: shutdown })
  self.unlink(actor)
  self.sendExit(actor, shutdown === 'kill' ? 'kill' : 'shutdown')
  try {
    await ended
  } catch (error) {
    if (!isTroupeError(error, 'TIMEOUT')) throw error
    const { observer } = Self.processOf(self).world as Program
    observer.killed?.(targetOf(actor, 'actor').type, 'shutdown')
    self.sendExit(actor, 'kill')
    await actor.ended()
  }
}
