/** Simulated clusters whose nodes make automatic backups. Each cluster has its own time. */

import { onTestFinished } from 'vitest'
import { defineMap, type MapDefinition } from '../../src/api/data/map/map.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { SeededRandom } from '../../src/base/random.ts'
import { makeLastBackup } from '../../src/native/keeper/ending.ts'
import { FirstStart, type Replay } from '../../src/native/keeper/first-start.ts'
import { BackupKeeper } from '../../src/native/keeper/keeper.ts'
import { DirectoryMarks, type KeeperPorts } from '../../src/native/keeper/marks.ts'
import { LEASE_MS, Ownership } from '../../src/native/keeper/ownership.ts'
import type { Archive, BackupPorts, BackupState, Failure } from '../../src/native/keeper/ports.ts'
import { continued } from '../../src/native/replay/as-of.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { replayPortsOf } from '../workload/keepers.ts'
import { MemoryArchive } from '../workload/memory-archive.ts'
import { Scene, type SceneOptions } from './scene.ts'

export const things: MapDefinition<string> = defineMap('things')
export const EVERY_MS = 60_000
/** A new cluster has restored a small backup after this time, even if the last owner has crashed. */
export const TAKEOVER_MS: number = LEASE_MS + 5000

export interface Keeper {
  readonly computer: Computer
  readonly driver: BackupPorts['driver']
  /** All states that the keeper has published. */
  readonly states: BackupState[]
  readonly logged: string[]
  state?: BackupState
  /** Its answer to the question `isOriginal`. A node of version 0.5.0 has none. */
  isOriginal: boolean | undefined
  readonly ports: KeeperPorts
  readonly ownership: Ownership
  halt(): void
  makeLast(): Promise<Failure | undefined>
}

export interface KeeperOptions {
  /** The index of the node. */
  readonly at?: number
  readonly aheadMs?: number
  readonly restores?: boolean
  readonly isCopy?: boolean
  readonly everyMs?: number
  readonly keep?: number | undefined
}

export interface Cluster {
  readonly scene: Scene
  readonly keeper: Keeper
}

let starts = 0
const keepersOf = new WeakMap<Scene, Map<string, Keeper>>()

export async function begin(seed = 5, options: SceneOptions = {}, choosesRoles = false): Promise<Scene> {
  const scene = Scene.unfounded({ shards: 2, seed, ...options })
  onTestFinished(() => scene.close())
  scene.cluster.settings = { choosesRoles }
  keepersOf.set(scene, new Map())
  await scene.pass(5000)
  return scene
}

export function startKeeper(scene: Scene, archive: Archive, options: KeeperOptions = {}): Keeper {
  const { at = 0, aheadMs = 0, isCopy = false, restores = isCopy, everyMs = EVERY_MS } = options
  const { keep } = { keep: 3, ...options }
  const node = scene.cluster.nodes[at] as NodeId
  const computer = new Computer(scene.cluster.queue, `backups-${node}`)
  computer.stepWall(aheadMs)
  const driver = scene.cluster.connect(computer, [node])
  // All simulated clusters have the same names for their directories, and so the same identity.
  driver.backups.identity = async () => scene.cluster.scenario.seed
  const halted = new AbortController()
  const keeper: Keeper = {
    computer,
    driver,
    states: [],
    logged: [],
    state: { isRestoring: restores },
    isOriginal: false,
    get ports() {
      return ports
    },
    get ownership() {
      return ownership
    },
    halt: () => {
      halted.abort()
      keeper.isOriginal = false
    },
    makeLast: () => {
      halted.abort()
      return makeLastBackup({ ...ports, signal: new AbortController().signal }, { everyMs, keep }, ownership)
    },
  }
  const keepers = keepersOf.get(scene)?.set(node, keeper)
  // Simulated nodes answer no questions about their process.
  const ask = async (other: string, { type }: { readonly type: string }) => {
    if (type === 'isOriginal') return keepers?.has(other) === true && keepers.get(other)?.isOriginal
    const state = keepers?.get(other)?.state
    return state && { isOver: !state.isRestoring, failure: state.failure, progress: state.progress }
  }
  Object.assign(driver.nodes, { ask })
  const changed = (isOriginal: boolean): void => void Object.assign(keeper, { isOriginal })
  const random = new SeededRandom(++starts)
  const ports: KeeperPorts = {
    marks: new DirectoryMarks({ clock: computer, scheduler: computer, driver, archive, random, changed }),
    clock: computer,
    scheduler: computer,
    node,
    random,
    shipped: () => {},
    archive,
    driver,
    log: { add: ({ level, code, message }) => void keeper.logged.push(`${code} ${message} (${level})`) },
    signal: halted.signal,
    publish: (state) => Object.assign(keeper, { state }).states.push(state),
  }
  const ownership = new Ownership(ports, archive)
  const replay: Replay = (backup, until, onProgress) =>
    continued({ ...replayPortsOf(scene.cluster, ports, archive), onProgress }, backup, until)
  const started = restores ? new FirstStart(ports, isCopy ? undefined : ownership, replay).run() : Promise.resolve()
  if (!isCopy) void started.then(() => new BackupKeeper(ports, { everyMs, keep }, ownership).run())
  return keeper
}

export function driverOf({ cluster }: Scene): BackupPorts['driver'] {
  return cluster.connect(new Computer(cluster.queue, 'tool'), cluster.nodes)
}

export async function write(scene: Scene, value: string): Promise<void> {
  await scene.settled(scene.application().troupe.map(things).set('key', value))
}

export async function read(scene: Scene): Promise<string | undefined> {
  return (await scene.settled(scene.application().troupe.map(things).get('key')))?.value
}

/** Starts a new cluster from the archive. The other clusters stand still meanwhile. */
export async function successor(
  archive: Archive,
  seed = 6,
  options: KeeperOptions = {},
): Promise<Cluster & { readonly value: string | undefined }> {
  const scene = await begin(seed)
  const keeper = startKeeper(scene, archive, { restores: true, ...options })
  await scene.pass(TAKEOVER_MS)
  return { scene, keeper, value: await read(scene) }
}

export async function backedUp(options: KeeperOptions = {}): Promise<Cluster & { readonly archive: MemoryArchive }> {
  const [scene, archive] = [await begin(), new MemoryArchive()]
  await write(scene, 'first')
  const keeper = startKeeper(scene, archive, options)
  await scene.pass(5000)
  return { scene, archive, keeper }
}

/** Lets time pass in several clusters at once. */
export async function passInAll(scenes: readonly Scene[], duration: number): Promise<void> {
  for (let passed = 0; passed < duration; passed += 500) for (const scene of scenes) await scene.pass(500)
}
