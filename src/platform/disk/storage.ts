/** Opens everything that a node keeps: its identity, log, snapshots, pieces of large payloads, and manifest. */

import { randomBytes } from 'node:crypto'
import { setImmediate } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { TroupeError } from '../../base/error.ts'
import type { NodeId } from '../../base/identity.ts'
import { acceptLoss, replaceDamagedManifest } from '../../native/engine/cluster/node/join/manifest.ts'
import { upgradeDirectory } from '../../native/engine/cluster/node/join/upgrade-directory.ts'
import type { ManifestStore } from '../../native/engine/cluster/node/shared/ports.ts'
import { ColdFiles } from '../../native/engine/host/cold/cold-files.ts'
import {
  claimDirectory,
  ManifestFile,
  nameFile,
  readIdentity,
  saltsOf,
} from '../../native/engine/host/directory/data-directory.ts'
import type { ReportRepair } from '../../native/engine/host/doubled-file.ts'
import { MemoryLog } from '../../native/engine/host/log/memory-log.ts'
import { CACHE_BYTES, type LogOptions, openLog } from '../../native/engine/host/log/write-ahead-log.ts'
import { describeLoss, type LogDevice, type SnapshotStore } from '../../native/engine/host/log-device.ts'
import { MemoryPieceStores, PieceFiles, type PieceStores } from '../../native/engine/host/piece-files.ts'
import { type Disk, toPromise } from '../../native/engine/host/port.ts'
import { Reserve } from '../../native/engine/host/reserve.ts'
import { MemorySnapshots } from '../../native/engine/host/snapshot/memory-snapshots.ts'
import { SnapshotFiles } from '../../native/engine/host/snapshot/snapshot-files.ts'
import type { ColdStore } from '../../native/engine/records/cold-store.ts'
import { directoryName } from '../../native/engine/wire/member.ts'
import { RealClock } from '../system/clock.ts'
import { randomSeed } from '../system/random.ts'
import { clearIfAbandoned } from './abandoned.ts'
import { type Invitation, watchLock } from './directory-lock.ts'
import { type DirectoryDisk, openDirectory } from './disk.ts'
import type { Syncs } from './syncs.ts'

export interface StorageSettings {
  /** The data directory; undefined: keep everything in memory. */
  readonly dataDir: string | undefined
  readonly durability: 'disk' | 'os' | 'memory'
  readonly cluster: string
  /**
   * The name of the node. Default: the name that the data directory stores, or a random one if the directory is new.
   */
  readonly node: NodeId | undefined
  /** With `'automatic'`, `node` names only a new directory: the platform may give a disk to another replica. */
  readonly roles?: string
  /** The addresses of other members, from which the node can get what its disk has damaged. Default: none. */
  readonly join?: readonly unknown[]
  /** Whether this process runs nothing but a node. */
  readonly ownsProcess?: boolean
  /** The part of their usual sizes that the caches get. Default: 1. */
  readonly cacheScale?: number
  /** The least size of the log's cache. */
  readonly tailBytes?: number
  /** Tells other programs of the application how to use this node. */
  readonly invitation?: Invitation | undefined
  /** Called whenever a piece of a large payload is stored on the disk or read from it. */
  readonly pieceUsed?: () => void
  /** Shared memory whose first number becomes the part of the log that has been read, from 0 to 1. */
  readonly loaded?: Float64Array | undefined
  /** Tells operators about something that is not an error. */
  readonly notice?: (message: string, code: 'TORN_TAIL' | 'DIRECTORY_IN_USE' | 'DATA_DAMAGED') => void
}

export interface NodeIdentity {
  readonly node: NodeId
  readonly cluster: string
  /** A random name of the data directory. */
  readonly directory: string
  readonly generation: number
  /** A random number for each of the node's last starts. */
  readonly starts: readonly number[]
}

export interface Storage {
  readonly identity: NodeIdentity
  readonly log: LogDevice
  readonly snapshots: SnapshotStore
  readonly pieces: PieceStores
  /** Undefined without a data directory. */
  readonly cold: ColdStore | undefined
  readonly reserve: Reserve | undefined
  readonly syncs: Syncs | undefined
  readonly manifest: ManifestStore
  /**
   * Sets the function that is called when another process has taken over the data directory while this one was
   * suspended.
   */
  onLost(listener: (error: TroupeError) => void): void
  close(): Promise<void>
}

/**
 * Opens the storage that the settings name, and counts a start of the node.
 *
 * Rejects with `DIRECTORY_UNUSABLE`, `DIRECTORY_IN_USE`, `WRONG_CLUSTER`, `DATA_DAMAGED`, `VERSION_SKEW` or
 * `DISK_FAILED`, and then holds nothing open.
 */
export async function openStorage(settings: StorageSettings): Promise<Storage> {
  const { dataDir, durability, invitation, ownsProcess = false } = settings
  if (dataDir === undefined || durability === 'memory') return memoryStorage(settings)
  const abandoned = await watchLock(dataDir, sleep, (ms) =>
    settings.notice?.(
      `the data directory ${dataDir} was locked in another container or on another machine. Waiting up to ` +
        `${ms / 1000} s to see whether that process still runs.`,
      'DIRECTORY_IN_USE',
    ),
  )
  const disk = openDirectory(dataDir, { ownsProcess, abandoned, invitation })
  const isSeized = abandoned !== undefined
  try {
    clearIfAbandoned(dataDir)
    return await diskStorage(disk, { ...settings, isSeized })
  } catch (error) {
    await new Promise<void>((resolve) => disk.close(resolve))
    throw error
  }
}

function memoryStorage({ cluster, node }: StorageSettings): Storage {
  const snapshots = new MemorySnapshots()
  const log = new MemoryLog()
  return {
    identity: {
      node: node ?? randomNodeName(),
      cluster,
      directory: newDirectoryName(),
      generation: 1,
      starts: [newStart()],
    },
    log,
    snapshots,
    pieces: new MemoryPieceStores(),
    cold: undefined,
    reserve: undefined,
    manifest: { read: () => undefined, replace: (_, done) => done(undefined) },
    onLost: () => {},
    syncs: undefined,
    close: async () => log.close(),
  }
}

async function diskStorage(
  disk: DirectoryDisk,
  settings: StorageSettings & { readonly isSeized: boolean },
): Promise<Storage> {
  const report = (file: string): void =>
    settings.notice?.(
      `the file \`${file}\` was damaged or missing, and its copy replaces it. Check the disk.`,
      'DATA_DAMAGED',
    )
  const reserve = new Reserve(disk)
  const small = reserve.diskFor('manifest')
  const found = readIdentity(disk, report)
  const wanted = settings.roles === 'automatic' && found !== undefined ? undefined : settings.node
  const node = wanted ?? found?.node ?? randomNodeName()
  const manifest = new ManifestFile(small)
  // A damaged manifest of a node without others must be refused before the start is counted.
  const damaged = await replaceDamagedManifest(manifest, (settings.join ?? []).length > 0)
  if (damaged !== undefined) {
    const remedy = 'The node gets its content from the other members, and has no vote until then. Check the disk.'
    settings.notice?.(`the file \`charter\` is damaged. ${remedy}`, 'DATA_DAMAGED')
  } else manifest.read(report)
  // The directory of another node is refused below, and must stay as it is.
  if (found?.cluster === settings.cluster && found.node === node) await upgradeDirectory(disk, manifest)
  const scheduler = { defer: (task: () => void) => void setImmediate(task) }
  const cold = new ColdFiles(disk, { clock: new RealClock(), scheduler }, settings.cacheScale)
  const directory = await storedName(small, found !== undefined, report)
  const start = newStart()
  const identity = { ...(await claimDirectory(small, { cluster: settings.cluster, node }, start)), directory }
  const snapshots = new SnapshotFiles(reserve.diskFor('snapshots'), cold)
  let log: LogDevice | undefined
  try {
    const check: LogOptions['check'] = (groups) => snapshots.check(groups)
    const options = { reserve, isSeized: settings.isSeized, salt: start, salts: saltsOf(identity), check }
    log = await openLog({ disk: reserve.diskFor('log'), ...options, ...logOptionsOf(settings, manifest) })
    snapshots.follow(log)
    reserve.begin()
  } catch (error) {
    cold.close()
    await new Promise<void>((resolve) => (log === undefined ? resolve() : log.close(resolve)))
    throw error
  }
  const pieces = new PieceFiles(reserve.diskFor('pieces'), log, settings.pieceUsed)
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      pieces.close()
      cold.close()
      log.close(() => disk.close(resolve))
    })
  const onLost: Storage['onLost'] = (listener) => disk.onLost(listener)
  return { identity, log, snapshots, pieces, cold, reserve, manifest, close, onLost, syncs: disk.syncs }
}

function logOptionsOf(
  { durability, notice, loaded, cacheScale = 1, tailBytes = 0 }: StorageSettings,
  manifest: ManifestStore,
): Pick<LogOptions, 'durability' | 'cacheBytes' | 'accept' | 'yieldTurn' | 'dropped'> {
  return {
    durability: durability === 'os' ? 'os' : 'disk',
    cacheBytes: Math.max(Math.ceil(CACHE_BYTES * cacheScale), tailBytes),
    accept: async (loss) => {
      await acceptLoss(manifest, loss)
      const remedy =
        loss.groups?.length === 0 ? 'Check the disk.' : 'The other members send them again. Check the disk.'
      notice?.(`${describeLoss(loss)}. ${remedy}`, 'DATA_DAMAGED')
    },
    yieldTurn: (part) => {
      loaded?.set([part])
      return new Promise((resolve) => setImmediate(resolve))
    },
    dropped: ({ file, offset, bytes }) =>
      notice?.(
        `dropped ${bytes} bytes at the end of the log file ${file}, from byte ${offset}: a crash interrupted this ` +
          'write, which was never acknowledged',
        'TORN_TAIL',
      ),
  }
}

/**
 * Returns the random name of the data directory. The name is written before the directory is claimed, so a claimed
 * directory without a name is damaged.
 */
async function storedName(disk: Disk, isClaimed: boolean, report: ReportRepair): Promise<string> {
  const file = nameFile(disk)
  const stored = file.read(isClaimed, report)
  const name = stored ?? new TextEncoder().encode(newDirectoryName())
  if (stored === undefined || !file.isWhole) await toPromise((done) => file.replace(name, done))
  return new TextDecoder().decode(name)
}

/** Returns a random number that no other start of the node has. */
function newStart(): number {
  return 1 + randomSeed()
}

export function newDirectoryName(): string {
  return directoryName(randomName(16), Date.now())
}

function randomNodeName(): NodeId {
  return `n-${randomName(4)}` as NodeId
}

function randomName(bytes: number): string {
  return randomBytes(bytes).toString('hex')
}
