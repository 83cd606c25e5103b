/** Gives the replay of a target its scratch folder. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir, totalmem } from 'node:os'
import { join } from 'node:path'
import type { Archive } from '../../native/keeper/ports.ts'
import type { ReplayPorts } from '../../native/replay/scratch.ts'
import { openDirectory } from '../disk/disk.ts'
import { collector } from '../system/garbage.ts'
import { realPorts } from '../system/ports.ts'
import { counter } from './garbage.ts'

/** The part of the memory that one shard may take. A node loads the restored data beside it. */
const MEMORY_PART = 1 / 32
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** @param folder is deleted after the replay. Default: a new one in the system's temporary folder. */
export function replayPorts(archive: Archive, memoryBytes: number = totalmem(), folder?: string): ReplayPorts {
  const openScratch: ReplayPorts['openScratch'] = () => {
    const path = folder ?? mkdtempSync(join(tmpdir(), 'troupe-replay-'))
    const remove = (): void => rmSync(path, { recursive: true, force: true })
    const disk = openDirectory(path)
    // An interrupted command must leave no copy of the data behind. A signal that nobody handles causes no `exit`.
    const end = (signal: NodeJS.Signals): void => {
      if (process.listenerCount(signal) > 1) return
      process.off(signal, end)
      try {
        remove()
      } finally {
        process.kill(process.pid, signal)
      }
    }
    process.once('exit', remove)
    for (const signal of SIGNALS) process.on(signal, end)
    const close = async (): Promise<void> => {
      await new Promise<void>((resolve) => disk.close(resolve))
      process.off('exit', remove)
      for (const signal of SIGNALS) process.off(signal, end)
      remove()
    }
    return { disk, close }
  }
  const [count, shardBytes] = [counter(memoryBytes), MEMORY_PART * memoryBytes]
  let uncollected = 0
  const passed = (bytes: number): void => {
    count(bytes)
    uncollected += bytes
    if (uncollected < shardBytes) return
    uncollected = 0
    // V8 does not count the slabs that a shard has given up, so nothing else would free them.
    collector()('everything')
  }
  return { ...realPorts(), archive, openScratch, passed, memoryBytes: shardBytes }
}
