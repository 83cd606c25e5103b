import { expect } from 'vitest'
import { FULL_LOAD, scenario } from '../stage.ts'

scenario(
  'rolling-restart',
  'five nodes restart one after the other, and hand over their shards first, so that no call fails',
  async (stage) => {
    const cluster = await stage.cluster({ size: 5 })
    const client = await cluster.client()
    const load = stage.load(client, FULL_LOAD)
    for (const name of cluster.names) {
      expect(await cluster.process(name).end('SIGTERM')).toMatchObject({ code: 0 })
      await cluster.startNode(name)
      await cluster.healthy()
    }
    expect(await stage.finish(load, client, { ...FULL_LOAD, longestWriteMs: 500 })).toEqual({ failed: [], unknown: 0 })
  },
)
