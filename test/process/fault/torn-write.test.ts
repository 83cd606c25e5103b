import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { open } from '../../../src/entry/index.ts'
import { until } from '../os-process.ts'
import { probes, scenario } from '../stage.ts'
import { logFiles } from './damage.ts'
import { Faults } from './faults.ts'

const newest = (directory: string): string => logFiles(directory).at(-1) ?? ''

scenario(
  'torn-write',
  'a node starts wherever its last write was torn, and loses at most this write, which nobody had confirmed',
  async (stage) => {
    const faults = new Faults(stage)
    const cluster = await stage.cluster({ size: 1, environmentOf: (name) => faults.environmentOf(name) })
    const [name = ''] = cluster.names
    const directory = cluster.directoryOf(name)
    const client = await cluster.client()
    for (const key of ['a', 'b', 'c']) await client.map(probes).set(key, key)
    // Wait until the idle log has confirmed its last write.
    await sleep(3000)

    const log = newest(directory)
    const before = readFileSync(log)
    faults.set(name, { isStuck: true })
    await sleep(100)
    const last = client.map(probes).set('last', 'never confirmed', { timeout: 2000 })
    await expect(last).rejects.toMatchObject({ outcome: 'unknown' })
    await until(() => !readFileSync(log).equals(before))
    await cluster.process(name).end('SIGKILL')
    const after = readFileSync(log)
    const from = after.findIndex((byte, at) => byte !== before[at])
    const to = after.findLastIndex((byte, at) => byte !== before[at]) + 1

    const found: Record<string, number> = {}
    let reports = 0
    const ignore = (): void => undefined
    const warn = (_: object, message: string): void => {
      if (message.includes(`the log file ${basename(log)}, from byte`)) reports++
    }
    for (let cut = from; cut <= to; cut++) {
      const torn = join(cluster.directory, 'torn')
      cpSync(directory, torn, { recursive: true })
      writeFileSync(join(torn, basename(log)), Buffer.concat([after.subarray(0, cut), before.subarray(cut)]))
      const troupe = await open({
        dataDir: torn,
        engine: 'inline',
        cluster: 'test',
        logger: { debug: ignore, info: warn, warn, error: warn },
        logLevel: 'info',
      })
      const keys: string[] = []
      for await (const { key } of troupe.map(probes).scan()) keys.push(key)
      found[keys.join()] = (found[keys.join()] ?? 0) + 1
      await troupe.close()
      rmSync(torn, { recursive: true })
    }
    stage.measure('cuts', to - from + 1)
    expect(found).toEqual({ 'a,b,c': to - from, 'a,b,c,last': 1 })
    expect(reports).toBe(to - from - 1)
  },
)
