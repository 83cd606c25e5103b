import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { until } from '../os-process.ts'
import { scenario } from '../stage.ts'
import { Faults } from './faults.ts'

const CUTS = 20

scenario(
  'unsynced-writes',
  'a single node starts by itself after each of 20 imitated power cuts, and has every confirmed write (five runs make 100 cuts)',
  async (stage) => {
    const faults = new Faults(stage)
    faults.set('n1', { isMortal: true })
    const cluster = await stage.cluster({ size: 1, environmentOf: (name) => faults.environmentOf(name) })
    const client = await cluster.client()
    const load = stage.load(client)
    for (let cut = 0; cut < CUTS; cut++) {
      const { acknowledgedWrites } = load
      await until(() => load.acknowledgedWrites > acknowledgedWrites + 20)
      await sleep(Math.random() * 1000)
      faults.set('n1', { hasPower: false })
      expect(await cluster.process('n1').ended).toMatchObject({ signal: 'SIGKILL' })
      faults.set('n1', { isMortal: true })
      await cluster.startNode('n1')
    }
    await stage.finish(load, client)
  },
)
