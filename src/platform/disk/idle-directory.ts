/** Opens the data directory of a stopped node, to examine or repair it. */

import { existsSync } from 'node:fs'
import { hostname, userInfo } from 'node:os'
import { setTimeout } from 'node:timers/promises'
import { TroupeError } from '../../base/error.ts'
import type { IdleDirectory } from '../../native/engine/cluster/rescue/repair-directory.ts'
import { Reserve } from '../../native/engine/host/reserve.ts'
import { randomSeed } from '../system/random.ts'
import { watchLock } from './directory-lock.ts'
import { openDirectory } from './disk.ts'

/**
 * Runs a task on a data directory, which no process can use meanwhile. Rejects with `NOT_FOUND` if there is no such
 * directory, and with `DIRECTORY_IN_USE` if a node uses it. A node that was killed in another container may have left its
 * lock: the task then starts after 10 s without a sign of life. On a full disk, its writes take room from the reserve.
 *
 * @param pause resolves after this many milliseconds
 */
export async function withIdleDirectory<Result>(
  path: string,
  task: (directory: IdleDirectory) => Promise<Result>,
  pause: (ms: number) => Promise<void> = setTimeout,
): Promise<Result> {
  if (!existsSync(path))
    throw new TroupeError('NOT_FOUND', `there is no directory ${path}. Name the \`dataDir\` of a node.`)
  const abandoned = await watchLock(path, pause, () => {})
  const disk = openDirectory(path, { abandoned })
  try {
    const drawing = new Reserve(disk).diskFor('manifest')
    return await task({ disk: drawing, salt: 1 + randomSeed(), isSeized: abandoned !== undefined })
  } finally {
    await new Promise<void>((resolve) => disk.close(resolve))
  }
}

/** The user who runs this process, and the name of the machine. */
export function currentOperator(): { readonly user: string; readonly host: string } {
  try {
    return { user: userInfo().username, host: hostname() }
  } catch {
    // A container may run under a user id that has no name.
    return { user: String(process.getuid?.() ?? 'unknown'), host: hostname() }
  }
}
