/**
 * Lets the programs of one application share the node of a data directory: the workers of a process manager, and the
 * versions of a reloaded module. One program runs the node, and the others are its guests
 * (docs/decisions/0053-programs-share-the-node-of-a-directory.md).
 */

import cluster from 'node:cluster'
import { randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Predecessor } from '../../api/data/hot-reload.ts'
import { formatAddress } from '../../api/runtime/address.ts'
import type { Settings } from '../../api/runtime/options.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { SharedNotes } from '../../native/client/queue/notes.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { type Invitation, liveOwner } from '../disk/directory-lock.ts'
import { lockStartOnMacOs } from '../disk/kernel-lock.ts'
import { connectLocalSocket, FREES_SOCKETS, listenLocally, socketPath } from '../network/local-socket.ts'
import { processWide } from '../system/process-wide.ts'

/** The result of `reachNode`: the node that this program has started, or a channel to the node of another one. */
export type Reached<Node> = { readonly own: Node } | { readonly channel: Channel }

/** How long a program waits for another one that starts or closes the node. */
const TIMEOUT_MS: Millis = 120_000
/** After how long a program says that it waits. */
const NOTICE_MS: Millis = 5000
const RETRY_DELAY_MS: Millis = 25

/**
 * Starts the node of a data directory, or connects to it if another program of this application runs it.
 *
 * @param start starts the node in this process, or rejects with `DIRECTORY_IN_USE`
 * @param signal ends the wait for another program
 */
export async function reachNode<Node>(
  settings: Settings,
  start: (invitation?: Invitation) => Promise<Node>,
  signal?: AbortSignal,
  log?: Log,
): Promise<Reached<Node>> {
  const directory = directoryOf(settings)
  if (directory === undefined) return { own: await start() }
  const invitation = { key: randomBytes(32).toString('hex'), options: optionsOf(settings) }
  const end = performance.now() + TIMEOUT_MS
  let noticeAt = performance.now() + NOTICE_MS
  while (performance.now() < end) {
    const key = keyOfHost(directory, invitation)
    const reached = await (key === undefined ? startAlone(directory, invitation, start) : visit(key, directory))
    if (reached !== undefined) return reached
    if (performance.now() >= noticeAt) {
      noticeAt = Number.POSITIVE_INFINITY
      const message = `this program waits for another one, which starts or closes the node of ${directory}. End that program if it hangs. The wait ends after ${TIMEOUT_MS / 1000} s.`
      log?.add({ level: 'warn', module: 'cluster', code: 'DIRECTORY_IN_USE', message })
    }
    await sleep(RETRY_DELAY_MS * (0.5 + Math.random()))
    signal?.throwIfAborted()
  }
  return { own: await start(invitation) }
}

/** The shared state of all programs in one process that have the same data directory. */
export interface DirectoryShare extends SharedNotes {
  readonly directory: string
  /** The open Troupes, the earliest first. */
  readonly troupes: Set<Predecessor>
}

/** Returns the shared state of a data directory. Undefined if the node locks no directory. */
export function shareOf(settings: Settings): DirectoryShare | undefined {
  const given = directoryOf(settings)
  if (given === undefined) return undefined
  const all = processWide('households', () => new Map<string, DirectoryShare>())
  for (const [name, { troupes }] of all) if (troupes.size === 0) all.delete(name)
  const directory = realPathOf(given)
  return all.getOrInsertComputed(directory, () => ({ directory, troupes: new Set() }))
}

/** Whether `reachNode` has failed because the node of the host has stopped by itself. */
export function isStoppedHost(error: unknown): boolean {
  return isTroupeError(error) && error.details.isHostStopped === true
}

/** The directory that the node locks. */
function directoryOf({ dataDir, durability }: Settings): string | undefined {
  return durability === 'memory' ? undefined : dataDir
}

/** The options in which programs must agree, because they say which node is meant and what its answers promise. */
function optionsOf({ node, cluster: name, listen, advertise, durability }: Settings): Invitation['options'] {
  const addresses = { listen: listen && formatAddress(listen), advertise: advertise && formatAddress(advertise) }
  return { node, cluster: name, durability, ...addresses }
}

/** Returns the key of the program that runs the node, if this program may be its guest. */
function keyOfHost(directory: string, { options }: Invitation): string | undefined {
  const { pid, invitation } = liveOwner(directory) ?? {}
  const isHere = pid === process.pid
  if (invitation === undefined || !(isHere || isWorker())) return undefined
  const other = Object.keys(options).find((name) => options[name] !== invitation.options[name])
  if (other === undefined) return invitation.key
  const [theirs, ours] = [invitation.options[other] ?? 'not set', options[other] ?? 'not set']
  throw new TroupeError(
    'DIRECTORY_IN_USE',
    `${isHere ? 'this process' : `process ${pid}`} runs a node on the data directory ${directory} whose \`${other}\` ` +
      `is ${theirs}, but here it is ${ours}. Programs share a node only if they agree on that option: set the same ` +
      'value, restart the application, or use another directory.',
    { details: { directory, pid, option: other } },
  )
}

/** Whether this process is one of several that node:cluster, pm2 or Next.js runs for one application. */
function isWorker(): boolean {
  const { pm_id, NEXT_PHASE, NEXT_RUNTIME } = process.env
  return (pm_id ?? NEXT_PHASE ?? NEXT_RUNTIME) !== undefined || cluster.isWorker
}

/** Connects to the node of another program. Undefined while that node starts or closes. */
async function visit(key: string, directory: string): Promise<{ readonly channel: Channel } | undefined> {
  try {
    return { channel: await connectLocalSocket(key) }
  } catch (cause) {
    if (!isTroupeError(cause) || isTroupeError(cause, 'UNREACHABLE')) return undefined
    if (!isTroupeError(cause, 'DIRECTORY_IN_USE')) throw cause
    throw new TroupeError(
      cause.code,
      `another program has the data directory ${directory}, and its node has stopped. Its log says why. Correct that, ` +
        'and close or restart that program.',
      { details: { directory, isHostStopped: true }, cause },
    )
  }
}

/**
 * Starts the node. Undefined if another program comes first. Programs take turns by the name of a local socket, or on
 * macOS by a lock, because all guests of a killed node find its stale lock at the same moment.
 */
async function startAlone<Node>(
  directory: string,
  invitation: Invitation,
  start: (invitation: Invitation) => Promise<Node>,
): Promise<{ readonly own: Node } | undefined> {
  const name = socketPath(`start ${realPathOf(directory)}`)
  const startLock = FREES_SOCKETS
    ? await listenLocally(name, (socket) => socket.destroy()).catch(takenOrNot)
    : lockStartOnMacOs(name)
  if (startLock === 'taken') return undefined
  try {
    return keyOfHost(directory, invitation) === undefined ? { own: await start(invitation) } : undefined
  } catch (error) {
    const isTaken = isTroupeError(error, 'DIRECTORY_IN_USE', 'ADDRESS_IN_USE')
    if (isTaken && keyOfHost(directory, invitation) !== undefined) return undefined
    throw error
  } finally {
    startLock?.close()
  }
}

/** A system that refuses local sockets leaves the decision to the lock. */
function takenOrNot({ code }: NodeJS.ErrnoException): 'taken' | undefined {
  return code === 'EADDRINUSE' ? 'taken' : undefined
}

function realPathOf(directory: string): string {
  if (existsSync(directory)) return realpathSync(directory)
  // `openNow` asks before the node has made its directory.
  const parent = dirname(directory)
  return parent === directory ? directory : join(realPathOf(parent), basename(directory))
}
