/** Locks a data directory with a file that names the process that owns it. */

import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  fstatSync,
  linkSync,
  openSync,
  readFile,
  readFileSync,
  readlinkSync,
  renameSync,
  stat,
  statfsSync,
  statSync,
  unlinkSync,
  utimes,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { threadId } from 'node:worker_threads'
import { messageOf, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { blockThread, whenFreeSync } from './busy-file.ts'
import { directoryUnusable, diskFailed, hasCode, tolerate } from './disk-error.ts'
import { hasKernelLocks, type KernelLock, takeKernelLock } from './kernel-lock.ts'
import { writePrivateFile } from './private-file.ts'

/** The owner of a directory. A process id with its start time is unique until the next boot. */
interface Owner {
  readonly pid: number
  readonly started: string
  readonly boot: string
  /** The name of the machine. Only version 0.1.0 reads it. */
  readonly host: string
  /** The namespace of process ids. Process ids of different namespaces (containers) cannot be compared. */
  readonly namespace: string
  /** The system whose kernel lock the owner holds. Absent on Linux, and up to version 0.3.0. */
  readonly kernel?: string | undefined
  /** A random text, so that no two locks are equal. */
  readonly id: string
  /** Absent if the owner does not share its node. */
  readonly invitation?: Invitation | undefined
}

/** The facts with which other programs of an application use the node of the owner. */
export interface Invitation {
  /** The key of the node's local socket. */
  readonly key: string
  /** The options of `open` that a guest must have, too. */
  readonly options: Readonly<Record<string, string | undefined>>
}

type ProcessState = 'alive' | 'gone' | 'unknown'

const NAME = 'lock'
/** How often a process asks for the kernel's lock: if the lock file names a running process, and if it does not. */
const [FEW_ASKS, MOST_ASKS] = [10, 300]
const ASK_MS: Millis = 10
/** How often an owner looks whether its lock still exists, and at which of these looks it touches the lock (each 2 s). */
const [WATCH_MS, WATCHES_A_TOUCH] = [500, 4]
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

/** Describes this process for `stateOfProcess`. */
export function describeProcess(): string {
  return JSON.stringify(self())
}

/** A process of another boot is unknown, because this machine may be a copy of the one on which it still runs. */
export function stateOfProcess(description: string): ProcessState {
  const owner = parse(description)
  return owner?.boot === self().boot ? stateInThisBoot(owner) : 'unknown'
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
 * The lock file names its owner, and is stale once that process is gone. On macOS and Windows, the owner also holds a
 * lock of the kernel, which shows that. On Linux, Node has no such lock: process id, start time and boot identify the
 * owner. For an owner in another container or on another machine, `watchLock` decides. An owner that was suspended checks
 * its lock before it uses the directory again, and stops if another process has taken over.
 * Limits without the kernel's lock: Of three processes that start on a stale lock within microseconds, two may get it. A
 * process that is suspended between its check and a write can write once after it lost the lock.
 */
export class DirectoryLock {
  readonly #directory: string
  readonly #path: string
  readonly #text: string
  /** The inode of the lock file, which differs in a copy. Undefined on file systems whose inodes may change. */
  readonly #inode: number | undefined
  readonly #touching: NodeJS.Timeout
  #kernel: KernelLock | undefined
  #seenAt = performance.now()
  #watches = 0
  #isReleased = false
  /** Called once when the directory was deleted, or another process has taken it over. */
  onLost: (error: TroupeError) => void = () => {}

  /** Takes the lock of a directory. Throws `DIRECTORY_IN_USE` if another process has it. */
  static acquire(directory: string, abandoned?: Abandoned, invitation?: Invitation): DirectoryLock {
    const mine = join(directory, `${NAME}.${process.pid}.${threadId}`)
    let kernel: KernelLock | undefined
    try {
      // This comes first, because Windows reports a missing permission like a taken lock.
      writePrivateFile(mine, '')
      kernel = awaitKernelLock(directory)
      const text = JSON.stringify({ ...self(), kernel: kernel && process.platform, invitation })
      whenFreeSync(() => writeFileSync(mine, text, { flag: 'r+' }))
      claim(directory, mine, abandoned, kernel)
      return new DirectoryLock(directory, text, kernel)
    } catch (error) {
      kernel?.close()
      if (error instanceof TroupeError || hasCode(error, 'ENOSPC', 'EDQUOT')) throw diskFailed(NAME, error)
      throw new TroupeError(
        'DIRECTORY_UNUSABLE',
        `the data directory ${directory} cannot be locked: ${messageOf(error)}. Check its permissions, and that its file system has hard links.`,
        { details: { directory }, cause: error },
      )
    } finally {
      tolerate(() => removeIfThere(mine))
    }
  }

  private constructor(directory: string, text: string, kernel: KernelLock | undefined) {
    this.#directory = directory
    this.#path = join(directory, NAME)
    this.#kernel = kernel
    this.#text = text
    this.#inode = !hasKernelLocks() && isLocal(directory) ? statSync(this.#path).ino : undefined
    this.#touching = setInterval(() => this.#watch(), WATCH_MS)
    this.#touching.unref()
  }

  /**
   * Checks that this process still has the lock. Call this before every operation on the directory. Throws
   * `DIRECTORY_IN_USE` or `DIRECTORY_UNUSABLE` if this process has lost it.
   *
   * @param trustMs for how long the last check counts
   */
  check(trustMs: Millis = TRUST_MS): void {
    if (performance.now() - this.#seenAt < trustMs || this.#isReleased) return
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
    this.#kernel?.close()
    this.#kernel = undefined
  }

  #watch(): void {
    if (++this.#watches % WATCHES_A_TOUCH === 0) this.#touch()
    stat(this.#path, (error, found) => {
      const isLost = error === null ? found.ino !== (this.#inode ?? found.ino) : hasCode(error, 'ENOENT')
      if (isLost && !this.#isReleased) this.#lose()
    })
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
    if (this.#seenAt === Number.NEGATIVE_INFINITY) return
    clearInterval(this.#touching)
    this.#seenAt = Number.NEGATIVE_INFINITY
    this.onLost(lost(this.#directory))
  }
}

/** Asks several times, because a process holds the lock for a moment while it checks the owner, starts or ends. */
function awaitKernelLock(directory: string): KernelLock | undefined {
  for (let asks = 1; ; asks++) {
    const lock = takeKernelLock(directory)
    if (lock !== 'taken') return lock
    const pid = readLockIn(directory)?.owner?.pid
    if (asks >= (pid !== undefined && exists(pid) ? FEW_ASKS : MOST_ASKS)) throw inUse(directory, pid)
    blockThread(ASK_MS)
  }
}

/**
 * Creates the lock as a hard link: that is atomic, and fails if the lock exists. The lock has its whole content from
 * the start.
 */
function claim(
  directory: string,
  mine: string,
  abandoned: Abandoned | undefined,
  kernel: KernelLock | undefined,
): void {
  const path = join(directory, NAME)
  for (let attempt = 0; attempt < 3; attempt++) {
    if (linkUnlessThere(mine, path)) return
    const found = readLock(path)
    if (found === undefined) continue
    const state = found.fingerprint === abandoned ? 'gone' : ownerStateOf(found, directory, kernel)
    if (state !== 'gone') throw inUse(directory, found.owner?.pid)
    const aside = `${mine}.stale`
    whenFreeSync(() => renameSync(path, aside))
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
    descriptor = whenFreeSync(() => openSync(path, 'r'))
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
  if (!existsSync(directory))
    return new TroupeError(
      'DIRECTORY_UNUSABLE',
      `the data directory ${directory} was deleted or moved while its node ran. The node stops, because nothing that it writes would last. End the program before you delete its data.`,
      { details: { directory } },
    )
  const cause = existsSync(join(directory, NAME))
    ? `this process was suspended, and another process has taken over its data directory ${directory}, or the directory was deleted and replaced`
    : `files of the data directory ${directory} were deleted, or another process has taken over the directory and ended`
  return new TroupeError(
    'DIRECTORY_IN_USE',
    `${cause}. This node stops. Run only one process for each data directory, and end it before you delete its data.`,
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
    boot: readProc('sys/kernel/random/boot_id')?.trim() ?? '',
    host: hostname(),
    namespace: namespace(),
    id: randomBytes(8).toString('hex'),
  }
}

/**
 * The state of a lock's owner, as far as one look at the lock tells.
 *
 * @param kernel the kernel's lock, if the caller has it
 */
function ownerStateOf({ owner }: LockContent, directory: string, kernel?: KernelLock): ProcessState {
  if (owner === undefined) return 'gone'
  if (owner.kernel === undefined) return processStateOf(owner, directory)
  if (!hasSameKernel(owner, directory)) return 'unknown'
  return kernel === undefined && exists(owner.pid) && !isKernelLockFree(directory) ? 'alive' : 'gone'
}

/**
 * A network file system may hide the kernel locks of other machines. A Mac changes its name with the network, so there it
 * is enough that the directory is on the same kind of file system as macOS itself.
 */
function hasSameKernel(owner: Owner, directory: string): boolean {
  if (owner.kernel !== process.platform) return false
  return (
    owner.namespace === namespace() ||
    (owner.kernel === 'darwin' && statfsSync(directory).type === statfsSync('/').type)
  )
}

function isKernelLockFree(directory: string): boolean {
  const lock = takeKernelLock(directory)
  if (typeof lock !== 'object') return false
  lock.close()
  return true
}

function processStateOf(owner: Owner, directory: string): ProcessState {
  if (owner.boot === self().boot) return stateInThisBoot(owner)
  return isLocal(directory) ? 'gone' : 'unknown'
}

function stateInThisBoot(owner: Owner): ProcessState {
  if (owner.namespace !== namespace()) return 'unknown'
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
  const stat = readProc(`${pid}/stat`)
  // The process name in parentheses may contain spaces. The state, the number of threads and the start time are the
  // 1st, 18th and 20th fields after it (proc(5)).
  const fields = stat?.slice(stat.lastIndexOf(')') + 2).split(' ')
  return fields && { started: fields[19] ?? '', isZombie: fields[0] === 'Z' && fields[17] === '1' }
}

/** On Windows, /proc would be an ordinary folder. */
function readProc(name: string): string | undefined {
  return hasKernelLocks() ? undefined : readIfThere(`/proc/${name}`)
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
    return hasKernelLocks() ? hostname() : readlinkSync('/proc/self/ns/pid')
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
    whenFreeSync(() => linkSync(from, to))
    return true
  } catch (error) {
    if (hasCode(error, 'EEXIST')) return false
    throw error
  }
}

function readIfThere(path: string): string | undefined {
  try {
    return whenFreeSync(() => readFileSync(path, 'utf8'))
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ESRCH')) return
    throw error
  }
}

function touchIfThere(path: string): void {
  try {
    whenFreeSync(() => utimesSync(path, new Date(), new Date()))
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
  }
}

function removeIfThere(path: string): void {
  try {
    whenFreeSync(() => unlinkSync(path))
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
  }
}
