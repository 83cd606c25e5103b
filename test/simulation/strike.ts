/** Kills nodes and programs of a simulated cluster at an exact step of their work. */

import type { Computer } from '../../src/testing/simulation/world/computer.ts'
import type { Scene } from './scene.ts'

const VICTIMS = ['the acting node', 'every node', 'the program', 'every node and the program'] as const

interface Strike {
  /** The number of the kill, which decides who dies. */
  readonly point: number
  /** The number of steps until then. */
  readonly steps: number
  readonly program: Computer
}

export async function strike(scene: Scene, { point, steps, program }: Strike): Promise<void> {
  const { cluster } = scene
  const victim = VICTIMS[point % VICTIMS.length]
  let left = steps
  cluster.onStep = (node) => {
    // An event has no node before it runs, so wait for the next step of a node.
    if (--left > 0 || (victim === 'the acting node' && node === undefined)) return
    cluster.onStep = () => {}
    left = Number.NEGATIVE_INFINITY
    if (victim === 'the acting node' && node !== undefined) cluster.crash(node)
    if (victim === 'every node' || victim === 'every node and the program') {
      for (const each of cluster.nodes) cluster.crash(each)
    }
    if (victim === 'the program' || victim === 'every node and the program') cluster.abandon(program)
  }
  await scene.until(scene.now + 60_000, () => left === Number.NEGATIVE_INFINITY)
}
