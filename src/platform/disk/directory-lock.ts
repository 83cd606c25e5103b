/** Locks a data directory with a file that names the process that owns it. */

import { randomBytes } from 'node:crypto'
import {
  closeSync,
  fstatSync,
  linkSync,
  openSync,
  readFile,
  readFileSync,
  readlinkSync,
  renameSync,
  statfsSync,
  unlinkSync,
  utimes,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { isNativeError } from 'node:util/types'
import { threadId } from 'node:worker_threads'
import { messageOf, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { directoryUnusable, diskFailed } from './disk-error.ts'

/** The owner of a directory. A process id with its start time is unique until the next boot. */
interface Owner {
  readonly pid: number
  readonly started: string
  readonly boot: string
  /** The name of the machine. Only version 0.1.0 reads it. */
  readonly host: string
  /** The namespace of process ids. Process ids of different namespaces (containers) cannot be compared. */
  readonly namespace: string
  /** A random text, so that no two locks are equal. */
  readonly id: string
  /** Absent if the owner does not share its node. */
  readonly invitation?: Invitation | undefined
}

/** The facts with which other programs of an application use the node of the owner. */
export interface Invitation {
  /** The key of the node's door. */
  readonly key: string
  /** The options of `open` that a guest must have, too. */
  readonly options: Readonly<Record<string, string | undefined>>
}

const NAME = 'lock'
const TOUCH_MS: Millis = 2_000
/** How long an owner uses the directory without checking its lock. After that time it checks the lock first. */
const TRUST_MS: Millis = 4_000
const LOOK_MS: Millis = 250
/** After how many checks without a change (10 s) the owner counts as gone. Version 0.1.0 touches its lock every 5 s. */
const LOOKS = 40
/** File systems that only one machine uses at a time, so that a lock from before the last boot is stale. */
const LOCAL_FILE_SYSTEMS: ReadonlySet<number> = new Set([
  0xef53, // ext2 to ext4
  0x58465342, // XFS
  0x9123683e, // Btrfs
  0xf2f52010, // F2FS
  0x2fc12fc1, // ZFS
  0x794c7630, // overlay
  0x01021994, // tmpfs
])

export function isLockFile(name: string): boolean {
  return name === NAME || name.startsWith(`${NAME}.`)
}

/** Returns the owner of a directory if it is a running process that this one can see. */
export function liveOwner(directory: string): Pick<Owner, 'pid' | 'invitation'> | undefined {
  const lock = readLockIn(directory)
  return lock !== undefined && ownerStateOf(lock, directory) === 'alive' ? lock.owner : undefined
}

/** The state of a lock that did not change while it was watched. It may be taken over while it has this state. */
export type Abandoned = string

/**
 * Watches a lock whose owner cannot be checked, because it runs in another container or on another machine. Whether the
 * file changes is all that counts, so that clocks need not agree. Resolves with undefined when there is no lock, or
 * when `acquire` can decide by itself.
 *
 * Rejects with `DIRECTORY_IN_USE` as soon as the owner shows that it is alive.
 *
 * @param pause resolves after this many milliseconds
 * @param waiting called once when there is a lock to watch
 */
export async function watchLock(
  directory: string,
  pause: (ms: Millis) => Promise<void>,
  waiting: (ms: Millis) => void,
): Promise<Abandoned | undefined> {
  const first = readLockIn(directory)
  if (first === undefined || ownerStateOf(first, directory) !== 'unknown') return
  waiting(LOOKS * LOOK_MS)
  for (let looks = 0; looks < LOOKS; looks++) {
    await pause(LOOK_MS)
    const now = readLockIn(directory)
    if (now === undefined) return
    if (now.fingerprint !== first.fingerprint) throw inUse(directory, now.owner?.pid)
  }
  return first.fingerprint
}

/**
 * Node has no file lock that the kernel releases, so the lock file names its owner by process id, start time and boot.
 * The lock is stale once that process is gone. For an owner in another container or on another machine, `watchLock`
 * decides. An owner that was suspended checks its lock before it uses the directory again, and stops if another process
 * has taken over.
 * Limits: On systems without /proc, a reused process id keeps a stale lock alive. Of three processes that start on a
 * stale lock within microseconds, two may get it. A process that is suspended between its check and a write can write
 * once after it lost the lock.
 */
export class DirectoryLock {
  readonly #directory: string
  readonly #path: string
  readonly #text: string
  readonly #touching: NodeJS.Timeout
  #seenAt = performance.now()
  #isReleased = false
  /** Called once when another process has taken over the directory. */
  onLost: (error: TroupeError) => void = () => {}

  /** Takes the lock of a directory. Throws `DIRECTORY_IN_USE` if another process has it. */
  static acquire(directory: string, abandoned?: Abandoned, invitation?: Invitation): DirectoryLock {
    const path = join(directory, NAME)
    const mine = `${path}.${process.pid}.${threadId}`
    const text = JSON.stringify({ ...self(), invitation })
    try {
      writeFileSync(mine, text, { mode: 0o600 })
      claim(directory, mine, abandoned)
    } catch (error) {
      if (error instanceof TroupeError || hasCode(error, 'ENOSPC', 'EDQUOT')) throw diskFailed(NAME, error)
      throw new TroupeError(
        'DIRECTORY_UNUSABLE',
        `the data directory ${directory} cannot be locked: ${messageOf(error)}. Check its permissions, and that its file system has hard links.`,
        { details: { directory }, cause: error },
      )
    } finally {
      removeIfThere(mine)
    }
    return new DirectoryLock(directory, path, text)
  }

  private constructor(directory: string, path: string, text: string) {
    this.#directory = directory
    this.#path = path
    this.#text = text
    this.#touching = setInterval(() => this.#touch(), TOUCH_MS)
    this.#touching.unref()
  }

  /**
   * Checks that this process still has the lock. Call this before every operation on the directory. Throws
   * `DIRECTORY_IN_USE` if this process has lost it.
   */
  check(): void {
    if (performance.now() - this.#seenAt < TRUST_MS || this.#isReleased) return
    const now = performance.now()
    // Touch the file, which shows a watching process that this one is alive. Other content means that another process
    // has the lock.
    touchIfThere(this.#path)
    if (readIfThere(this.#path) !== this.#text) throw lost(this.#directory)
    this.#seenAt = now
  }

  /** Removes the lock, unless another process has taken it over. */
  release(): void {
    this.#isReleased = true
    clearInterval(this.#touching)
    try {
      if (readIfThere(this.#path) === this.#text) removeIfThere(this.#path)
    } catch {
      // The disk is gone. The lock file stays, and the next process finds that its owner has ended.
    }
  }

  #touch(): void {
    const now = performance.now()
    utimes(this.#path, new Date(), new Date(), () => {
      readFile(this.#path, 'utf8', (error, text) => {
        if (this.#isReleased) return
        if (text === this.#text) this.#seenAt = now
        else if (error === null || hasCode(error, 'ENOENT')) this.#lose()
      })
    })
  }

  #lose(): void {
    clearInterval(this.#touching)
    this.#seenAt = Number.NEGATIVE_INFINITY
    this.onLost(lost(this.#directory))
  }
}

/**
 * Creates the lock as a hard link: that is atomic, and fails if the lock exists. The lock has its whole content from
 * the start.
 */
function claim(directory: string, mine: string, abandoned: Abandoned | undefined): void {
  const path = join(directory, NAME)
  for (let attempt = 0; attempt < 3; attempt++) {
    if (linkUnlessThere(mine, path)) return
    const found = readLock(path)
    if (found === undefined) continue
    const state = found.fingerprint === abandoned ? 'gone' : ownerStateOf(found, directory)
    if (state !== 'gone') throw inUse(directory, found.owner?.pid)
    const aside = `${mine}.stale`
    renameSync(path, aside)
    // If another process replaced the stale lock meanwhile, or its owner woke up, the renamed lock is valid: put it
    // back.
    if (readLock(aside)?.fingerprint !== found.fingerprint) linkUnlessThere(aside, path)
    removeIfThere(aside)
  }
  throw inUse(directory, readLock(path)?.owner?.pid)
}

function readLockIn(directory: string): LockContent | undefined {
  try {
    return readLock(join(directory, NAME))
  } catch (error) {
    throw directoryUnusable(directory, error)
  }
}

interface LockContent {
  /** A text that changes whenever the owner touches the lock, and when the owner changes. */
  readonly fingerprint: string
  /** The owner of the lock; undefined when the file is no valid lock. */
  readonly owner: Owner | undefined
}

/** Reads a lock. Opens the file instead of asking for its status, because network file systems cache the status. */
function readLock(path: string): LockContent | undefined {
  let descriptor: number
  try {
    descriptor = openSync(path, 'r')
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ENOTDIR')) return
    throw error
  }
  try {
    const text = readFileSync(descriptor, 'utf8')
    return { fingerprint: `${fstatSync(descriptor).mtimeMs} ${text}`, owner: parse(text) }
  } finally {
    closeSync(descriptor)
  }
}

function lost(directory: string): TroupeError {
  return new TroupeError(
    'DIRECTORY_IN_USE',
    `this process was suspended, and another process has taken over its data directory ${directory}. This node ` +
      'stops. Run only one process for each data directory.',
    { details: { directory } },
  )
}

function inUse(directory: string, pid: number | undefined): TroupeError {
  const owner = pid === undefined ? 'another process' : `process ${pid}`
  return new TroupeError(
    'DIRECTORY_IN_USE',
    `the data directory ${directory} is in use by ${owner}. To use the same data, connect to that process with ` +
      '`open({ connect })`. Otherwise stop that process, or use another directory.',
    { details: { directory, pid } },
  )
}

function self(): Owner {
  return {
    pid: process.pid,
    started: processAt(process.pid)?.started ?? '',
    boot: readIfThere('/proc/sys/kernel/random/boot_id')?.trim() ?? '',
    host: hostname(),
    namespace: namespace(),
    id: randomBytes(8).toString('hex'),
  }
}

/** The state of a lock's owner, as far as one look at the lock tells. */
function ownerStateOf({ owner }: LockContent, directory: string): 'alive' | 'gone' | 'unknown' {
  if (owner === undefined) return 'gone'
  const me = self()
  if (owner.boot !== me.boot) return isLocal(directory) ? 'gone' : 'unknown'
  if (owner.namespace !== me.namespace) return 'unknown'
  const found = processAt(owner.pid)
  const isAlive = found === undefined ? exists(owner.pid) : found.started === owner.started && !found.isZombie
  return isAlive ? 'alive' : 'gone'
}

function isLocal(directory: string): boolean {
  return LOCAL_FILE_SYSTEMS.has(statfsSync(directory).type)
}

/**
 * Returns the start time of a process in clock ticks since boot; undefined if there is no such process, or no /proc. A
 * zombie has ended with all its threads, but its parent has not asked for its exit code yet.
 */
function processAt(pid: number): { readonly started: string; readonly isZombie: boolean } | undefined {
  const stat = readIfThere(`/proc/${pid}/stat`)
  // The process name in parentheses may contain spaces. The state, the number of threads and the start time are the
  // 1st, 18th and 20th fields after it (proc(5)).
  const fields = stat?.slice(stat.lastIndexOf(')') + 2).split(' ')
  return fields && { started: fields[19] ?? '', isZombie: fields[0] === 'Z' && fields[17] === '1' }
}

function exists(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return hasCode(error, 'EPERM')
  }
}

function namespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid')
  } catch {
    return hostname()
  }
}

function parse(text: string): Owner | undefined {
  try {
    const owner: unknown = JSON.parse(text)
    const isOwner = typeof owner === 'object' && owner !== null && 'pid' in owner && Number.isInteger(owner.pid)
    return isOwner ? (owner as Owner) : undefined
  } catch {
    return
  }
}

function linkUnlessThere(from: string, to: string): boolean {
  try {
    linkSync(from, to)
    return true
  } catch (error) {
    if (hasCode(error, 'EEXIST')) return false
    throw error
  }
}

function readIfThere(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ESRCH')) return
    throw error
  }
}

function touchIfThere(path: string): void {
  try {
    utimesSync(path, new Date(), new Date())
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
  }
}

function removeIfThere(path: string): void {
  try {
    unlinkSync(path)
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
  }
}

function hasCode(error: unknown, ...codes: string[]): boolean {
  // Under jest, the errors of Node are no instances of `Error`.
  return isNativeError(error) && 'code' in error && codes.some((code) => code === error.code)
}
