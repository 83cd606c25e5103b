/** Suspends the program of a tool between two of its steps, so that it goes on after another run. */

import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NativeDriver } from '../../src/native/client/native.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import type { Scene } from './scene.ts'

/** A stalled call must not run out of time, or it would prove nothing. */
export const LONG_TIMEOUT = { timeout: 3_600_000 } as const

export interface Tool {
  readonly troupe: Troupe
  readonly driver: NativeDriver
  readonly computer: Computer
}

export function toolOf({ cluster }: Scene): Tool {
  const computer = new Computer(cluster.queue, 'tool')
  const driver = cluster.connect(computer, cluster.nodes)
  const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.fork() })
  return { troupe, driver, computer }
}

/**
 * Lets the run's computer execute so many tasks, and suspends it. Returns the function that lets it go on, and resolves
 * with its error code or `'done'`. Undefined if the run has ended before.
 */
export async function stall(
  scene: Scene,
  tasks: number,
  run: (tool: Tool) => Promise<unknown>,
): Promise<(() => Promise<string>) | undefined> {
  const tool = toolOf(scene)
  let [executed, hasEnded] = [0, false]
  const ended = run(tool)
    .then(
      () => 'done',
      ({ code, message }: { readonly code?: string; readonly message: string }) => code ?? message,
    )
    .then(async (end) => {
      hasEnded = true
      await tool.troupe.close()
      return end
    })
  const isDue = (): boolean => scene.cluster.queue.lastOwner === tool.computer && ++executed >= tasks
  await scene.until(scene.now + 60_000, () => hasEnded || isDue())
  if (hasEnded) return undefined
  tool.computer.pause()
  await scene.pass(100)
  return () => {
    tool.computer.resume()
    return scene.settled(ended)
  }
}
