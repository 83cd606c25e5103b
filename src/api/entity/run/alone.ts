/** Runs a call alone that has lost its programs. See decision 114. */

import type { TimePorts } from '../../../base/time.ts'
import { waitAtMost } from '../../data/waiting.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { Permit } from '../../message/solitude.ts'
import type { Suspicion } from './request.ts'

/** The call waits for half of its remaining time at most. Then it runs beside others, and no crash counts against it. */
export async function alone(
  parts: TimePorts & Pick<MessageParts, 'solitude'>,
  suspicion: Suspicion,
  work: () => unknown,
): Promise<void> {
  const half = (): number => Math.max(0, suspicion.deadline - parts.clock.now()) / 2
  const permit = await new Promise<Permit>((resolve) => {
    const asked = parts.solitude.ask(0, () => resolve(asked), half())
  })
  try {
    if (permit.isAlone && suspicion.tell !== undefined)
      await waitAtMost(parts, Math.min(half(), 1000), suspicion.tell())
    await work()
  } finally {
    permit.end()
  }
}
