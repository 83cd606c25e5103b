import type { TimePorts } from '../../../base/time.ts'
import { MemoryBudget } from '../../../native/engine/cluster/node/shared/memory-budget.ts'
import type { Computer } from '../world/computer.ts'
import type { Coverage } from '../world/coverage.ts'
import { reliefMsOf, type Scenario } from '../world/scenario.ts'

/**
 * Returns the time ports and the memory budget of a node. In some scenarios, the node moves as much data as possible to
 * its disk, again and again, as if it had little memory.
 */
export function resourcesOf(
  computer: Computer,
  scenario: Scenario,
  coverage: Coverage,
): TimePorts & { readonly memory: MemoryBudget } {
  const memory = new MemoryBudget(Number.POSITIVE_INFINITY)
  const pause = reliefMsOf(scenario)
  const again = (): void => {
    if (pause !== undefined) computer.at(computer.now() + pause, relieve)
  }
  const relieve = (): void => {
    const moved = memory.relieve?.(Number.POSITIVE_INFINITY) ?? 0
    if (moved > 0) coverage.reached('memory-relieved')
    again()
  }
  again()
  return { clock: computer, scheduler: computer, memory }
}
