import { isTroupeError } from '../../../base/error.ts'
import type { NodeId } from '../../../base/identity.ts'
import type { Millis } from '../../../base/time.ts'
import { describeFailure, Violation } from '../check/ledger.ts'
import type { SimulatedCluster } from '../cluster/cluster.ts'
import { Computer } from '../world/computer.ts'
import type { VirtualDisk } from '../world/disk.ts'

const OPENING_MS: Millis = 60_000

const DAMAGES: Readonly<Record<string, (disk: VirtualDisk, name: string) => void>> = {
  'a wrong bit at the beginning of': (disk, name) => disk.flip(name, 0),
  'a wrong bit in the middle of': (disk, name) => disk.flip(name, Math.floor(disk.open(name).size / 2)),
  'the first half only of': (disk, name) => disk.open(name).truncate(Math.floor(disk.open(name).size / 2)),
  'nothing in': (disk, name) => disk.open(name).truncate(0),
  'no file': (disk, name) => disk.remove(name),
}

/**
 * Opens copies of a node's disk, each with one damaged file. If a node does not start, its error must be about the
 * disk, and name the damage.
 */
export async function checkDamage(cluster: SimulatedCluster, node: NodeId): Promise<void> {
  const { queue } = cluster
  const storage = cluster.storageOf(node)
  const computer = new Computer(queue, `damaged-${node}`)
  computer.hasPromises = true
  for (const name of storage.files) {
    for (const [damage, apply] of Object.entries(DAMAGES)) {
      let end: unknown = 'it does not end'
      let isOpen = false
      const done = (error?: unknown): void => {
        isOpen = true
        end = error
      }
      storage
        .copy((disk) => apply(disk, name))
        .open(node, computer, () => {})
        .then(() => done(), done)
      await cluster.run(queue.now() + OPENING_MS, () => isOpen)
      if (end === undefined || isTroupeError(end, 'DATA_DAMAGED', 'VERSION_SKEW', 'DIRECTORY_UNUSABLE')) continue
      cluster.failure ??= new Violation(`${node} starts with ${damage} ${name}: ${describeFailure(end)}`)
    }
  }
}
