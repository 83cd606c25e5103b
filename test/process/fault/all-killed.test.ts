import { setTimeout as sleep } from 'node:timers/promises'
import { scenario, writeEverywhere } from '../stage.ts'

scenario(
  'all-killed',
  'three nodes that were killed at the same moment serve again as soon as two of them run, and lose nothing',
  async (stage) => {
    const cluster = await stage.cluster()
    const client = await cluster.client()
    const load = stage.load(client)
    await sleep(1000)
    await Promise.all(cluster.names.map((name) => cluster.process(name).end('SIGKILL')))
    const [first = '', second = '', third = ''] = cluster.names.toSorted(() => Math.random() - 0.5)
    await cluster.startNode(first)
    await cluster.startNode(second)
    stage.measure('secondNodeToWritesMs', await writeEverywhere(await cluster.client(), 'after'), 5000)
    await cluster.startNode(third)
    await cluster.healthy()
    await stage.finish(load, client)
  },
)
