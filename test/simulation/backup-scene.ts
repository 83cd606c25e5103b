/** Backs up and restores simulated clusters. */

import { BackupEncoder, TITLE } from '../../src/native/client/backup/format.ts'
import type { RestoreOptions } from '../../src/native/client/backup/restore.ts'
import type { NativeDriver } from '../../src/native/client/native.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

export const SHARDS = 4

export interface Operator {
  readonly driver: NativeDriver
  readonly computer: Computer
}

/** A client that backs up and restores, on a computer of its own. */
export function operator(scene: Scene): Operator {
  const computer = new Computer(scene.cluster.queue, 'operator')
  return { computer, driver: scene.cluster.connect(computer, scene.cluster.nodes) }
}

/** Backs up the cluster. Calls `seen` after each block. */
export async function backUp(
  scene: Scene,
  seen: (blocks: number) => void = () => {},
  without: readonly string[] = [],
): Promise<readonly Uint8Array[]> {
  const { driver } = operator(scene)
  const collect = async (): Promise<readonly Uint8Array[]> => {
    const encoder = new BackupEncoder()
    const parts = [TITLE]
    for await (const block of driver.backups.blocks({ timeout: 60_000, without })) {
      parts.push(encoder.encode(block))
      seen(parts.length - 1)
    }
    return parts
  }
  return scene.settled(collect())
}

export function reading(backup: readonly Uint8Array[]): () => AsyncGenerator<Uint8Array> {
  return async function* read() {
    yield* backup
  }
}

/** Restores a backup into a new cluster, which has waited for `laterMs` first. */
export async function restored(
  backup: readonly Uint8Array[],
  options: RestoreOptions = {},
  laterMs = 0,
): Promise<Scene> {
  const scene = await Scene.begin({ shards: SHARDS, seed: 77 })
  if (laterMs > 0) await scene.pass(laterMs)
  await scene.settled(operator(scene).driver.backups.restore(reading(backup), { timeout: 60_000, ...options }))
  return scene
}
