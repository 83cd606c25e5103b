/** A real file system whose power a test can cut: ext4 in an image file, on a loop device. */

import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { IS_CAMPAIGN } from '../../campaign.ts'
import { type OsProcess, until } from '../os-process.ts'
import type { Stage } from '../stage.ts'

/** The journal neither commits by itself nor takes the data of other files along. Both would hide a missing sync. */
const MOUNT_OPTIONS = 'loop,commit=3600,data=writeback,noauto_da_alloc,noinit_itable,discard'

const execute = promisify(execFile)

/**
 * The image has what the kernel has sent to the device, and lacks what is only in its cache. A cut tears no write, and
 * the device has no cache of its own: the scenarios `torn-write` and `unsynced-writes` imitate these.
 */
export class Volume {
  readonly #home = mkdtempSync(join(tmpdir(), 'troupe-power-'))
  readonly #image = join(this.#home, 'image')
  readonly directory: string = join(this.#home, 'mounted')
  #isMounted = false

  /** Mounts an empty volume until the test ends. */
  static async on(stage: Stage, gigabytes: number): Promise<Volume> {
    if (process.platform !== 'linux' || process.getuid?.() !== 0) giveUp(stage, 'this process is not root on Linux')
    const volume = new Volume()
    stage.afterwards(() => volume.#remove())
    try {
      mkdirSync(volume.directory)
      await execute('mkfs.ext4', ['-q', '-F', volume.#image, `${gigabytes}G`])
      await volume.#mount()
    } catch (error) {
      giveUp(stage, String(error))
    }
    return volume
  }

  /** Ends the processes that use the volume, and drops everything that had not reached its device. */
  async cutPower(users: readonly OsProcess[]): Promise<void> {
    for (const user of users) user.kill('SIGSTOP')
    await until(() => users.every(isSuspended))
    const remains = join(this.#home, 'remains')
    await this.#copyTo(remains)
    await Promise.all(users.map((user) => user.end('SIGKILL')))
    await this.#unmount()
    renameSync(remains, this.#image)
    await this.#mount()
  }

  /** Repeats the copy until the device has rested for all of it. Otherwise the copy would mix two states. */
  async #copyTo(file: string): Promise<void> {
    const { stdout } = await execute('mountpoint', ['--fs-devno', this.directory])
    const read = (name: string): string => readFileSync(join('/sys/dev/block', stdout.trim(), name), 'utf8')
    await until(async () => {
      const counters = read('stat')
      await execute('cp', ['--sparse=always', this.#image, file])
      return !/[1-9]/.test(read('inflight')) && read('stat') === counters
    })
  }

  async #mount(): Promise<void> {
    await execute('mount', ['-o', MOUNT_OPTIONS, this.#image, this.directory])
    this.#isMounted = true
  }

  /** The kernel frees the loop device once the last file is closed. */
  async #unmount(): Promise<void> {
    await execute('umount', ['--lazy', this.directory])
    this.#isMounted = false
  }

  async #remove(): Promise<void> {
    if (this.#isMounted) await this.#unmount()
    rmSync(this.#home, { recursive: true })
  }
}

/** Skips the test. The campaign fails instead, so that nobody takes it for passed. */
function giveUp(stage: Stage, reason: string): void {
  const needs = `Linux, root, mkfs.ext4 and loop devices: ${reason}`
  if (IS_CAMPAIGN) throw new Error(`a power cut needs ${needs}`)
  stage.needs(false, needs)
}

/** A thread stops only after its present write or sync. */
function isSuspended({ pid, isRunning, stderr }: OsProcess): boolean {
  if (!isRunning) throw new Error(`a node has ended before the power cut: ${stderr}`)
  const threads = `/proc/${pid}/task`
  try {
    return readdirSync(threads).every((id) => readFileSync(join(threads, id, 'status'), 'utf8').includes('(stopped)'))
  } catch {
    // A thread has just ended.
    return false
  }
}
