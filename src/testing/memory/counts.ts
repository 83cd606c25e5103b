import type { WallMillis } from '../../base/time.ts'
import type { QueueStats } from '../../contract/contract.ts'
import type { MemoryMessage } from './message.ts'

type Messages = ReadonlyMap<number, MemoryMessage>

export function countsOf(
  { live, dead }: { readonly live: Messages; readonly dead: Messages },
  now: WallMillis,
): Omit<QueueStats, 'isPaused' | 'consumers'> {
  const messages = [...live.values()]
  const waiting = messages.filter(({ state }) => state === 'waiting')
  const [oldest] = waiting
  return {
    waiting: waiting.length,
    delayed: messages.filter(({ state }) => state === 'delayed').length,
    leased: messages.filter(({ state }) => state === 'leased').length,
    dead: dead.size,
    oldestWaitingMs: oldest === undefined ? 0 : Math.max(0, now - oldest.sentAt),
  }
}
