import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../../campaign.ts'
import type { ProcessCluster } from '../cluster.ts'
import { until } from '../os-process.ts'
import { type Stage, staged } from '../stage.ts'
import { Pages } from './pages.ts'
import { Volume } from './volume.ts'

const CUTS = sizeOf('power-cut', 1)
/** In the campaign, the pages outgrow the memory of a node. About as many writes as pages lie between two cuts. */
const PAGES = IS_CAMPAIGN ? 8000 : 200
const NODE = fileURLToPath(new URL('./node.mjs', import.meta.url))
const SIZES = { 'one node': 1, 'three nodes': 3 }
const PLACES = { "the engine's thread": 'engine', 'another thread': 'thread' }

interface Setup {
  readonly size: number
  readonly place: string
  readonly durability: string | undefined
}

interface Scene {
  readonly stage: Stage
  readonly volume: Volume
  readonly cluster: ProcessCluster
  readonly pages: Pages
}

async function sceneOf(stage: Stage, { size, place, durability }: Setup): Promise<Scene> {
  const volume = await Volume.on(stage, 4 * size)
  const environment = {
    SYNC_PLACE: place,
    TROUPE_MEMORY: '256 MB',
    ...(durability && { TROUPE_DURABILITY: durability }),
  }
  const parent = volume.directory
  const cluster = await stage.cluster({ size, parent, programOf: () => NODE, environmentOf: () => environment })
  return { stage, volume, cluster, pages: new Pages(PAGES) }
}

/** Cuts the power of all nodes under load, and starts them again. Returns what the checkers find then. */
async function cutUnderLoad({ stage, volume, cluster, pages }: Scene, times = 1) {
  const client = await cluster.client()
  const load = stage.load(client, { writesPerSecond: 1000 })
  const stop = new AbortController()
  const writing = pages.write(client, stop.signal)
  const stopLoad = (): Promise<unknown> => {
    stop.abort()
    return Promise.all([load.stop(), writing])
  }
  stage.afterwards(() => Promise.all([stopLoad(), client.close()]))
  const due = pages.acknowledgedWrites + PAGES * (0.5 + Math.random())
  await until(() => load.acknowledgedWrites > 50 && pages.acknowledgedWrites > due)
  const cut = async (): Promise<void> => {
    await volume.cutPower(cluster.names.map((name) => cluster.process(name)))
    await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
  }
  // New writes would replace the pages that are lost.
  const stopped = stopLoad()
  for (let done = 0; done < times; done++) await cut()
  await Promise.all([cluster.healthy(), stopped])
  await client.close()
  const reader = await cluster.client()
  const lostPages = await pages.lost(reader)
  const { lost, verdict } = await load.finish(reader)
  await reader.close()
  return { lost: [...lost, ...lostPages], verdict }
}

for (const [nodes, size] of Object.entries(SIZES)) {
  for (const [thread, place] of Object.entries(PLACES)) {
    test(
      `a power cut of ${nodes} loses no acknowledged write if syncs wait in ${thread}`,
      staged(async (stage) => {
        const scene = await sceneOf(stage, { size, place, durability: optionOf('durability') })
        const { cluster, pages } = scene
        for (let cut = 0; cut < CUTS; cut++) {
          // After every second cut, the power fails again while the nodes load their data.
          const found = await cutUnderLoad(scene, 1 + (cut % 2))
          expect(found).toMatchObject({ lost: [], verdict: { verdict: 'linearizable' } })
        }
        for (const name of cluster.names) await cluster.process(name).says(`syncs wait in: ${place}`)
        const files = readdirSync(cluster.directoryOf('n1'))
        stage.measure('acknowledgedPages', pages.acknowledgedWrites)
        stage.measure('snapshotFiles', files.filter((name) => name.startsWith('snap')).length)
        stage.measure('coldFiles', files.filter((name) => name.startsWith('blocks')).length)
      }),
    )
  }
}

test(
  "a power cut loses acknowledged writes of a node with the durability 'os', and the ledgers show it",
  staged(async (stage) => {
    const scene = await sceneOf(stage, { size: 1, place: 'engine', durability: 'os' })
    // The kernel may have emptied its cache just before a cut.
    let lost: readonly string[] = []
    for (let cut = 0; cut < 10 && lost.length === 0; cut++) lost = (await cutUnderLoad(scene)).lost
    expect(lost).not.toEqual([])
  }),
)
