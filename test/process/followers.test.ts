/** Browsers follow entities while the replicas restart in turn. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { sizeOf } from '../campaign.ts'
import { EventClient, resuming } from '../unit/integration/sse/client.ts'
import { freePorts, OsProcess, until } from './os-process.ts'
import { replicaOptions } from './replicas.ts'

const BROWSERS = sizeOf('followers', 30)
const ENTITIES = Math.ceil(BROWSERS / 10)

test('browsers follow entities through a rolling restart, and each ends with the right state', async () => {
  const [options, ports] = [await replicaOptions(3), await freePorts(3)]
  const start = async (at: number): Promise<OsProcess> => {
    const words = ['test/process/board-node.mjs', JSON.stringify(options[at]), `${ports[at]}`]
    const replica = new OsProcess(process.execPath, words)
    await replica.says('listens')
    return replica
  }
  const replicas = await Promise.all(ports.map((_, at) => start(at)))
  const over = new AbortController()
  onTestFinished(() => over.abort())
  let turn = 0
  const ask = (path: string, init: RequestInit): Promise<Response> =>
    fetch(`http://127.0.0.1:${ports[turn++ % 3]}/${path}`, { ...init, signal: over.signal })

  const faults: string[] = []
  const browsers = Array.from({ length: BROWSERS }, (_, at) => ({ id: at % ENTITIES, count: -1, streams: 0 }))
  /** Like an `EventSource`, it connects again after a lost connection, but not after a status other than 200. */
  const follow = async (browser: (typeof browsers)[number]): Promise<void> => {
    for (let lastId = ''; !over.signal.aborted; await sleep(500)) {
      const response = await ask(`${browser.id}`, resuming(lastId)).catch(() => undefined)
      if (response === undefined) continue
      if (response.status !== 200) return void faults.push(`the status ${response.status}`)
      const client = new EventClient(response, lastId)
      browser.streams++
      const next = () => client.next().catch(() => undefined)
      for (let event = await next(); event !== undefined; event = await next()) {
        const { count } = JSON.parse(event.data)
        if (!(count > browser.count)) faults.push(`${event.data} after ${browser.count}`)
        browser.count = count
      }
      lastId = client.lastId
    }
  }
  for (const browser of browsers) void follow(browser)

  const counts = Array.from({ length: ENTITIES }, () => 0)
  let isWriting = true
  const writers = counts.map(async (_, id) => {
    for (let count = 1; isWriting; count++, await sleep(200)) {
      while (!(await ask(`${id}/${count}`, { method: 'PUT' }).catch(() => undefined))?.ok) await sleep(100, 0, over)
      counts[id] = count
    }
  })
  const allMoveOn = (): Promise<void> => {
    const before = [...counts]
    return until(() => browsers.every(({ id, count }) => count > (before[id] ?? 0)))
  }
  await allMoveOn()
  for (const [at, replica] of replicas.entries()) {
    expect(await replica.end('SIGTERM')).toMatchObject({ code: 0 })
    await start(at)
    await allMoveOn()
  }
  isWriting = false
  await Promise.all(writers)
  await until(() => browsers.every(({ id, count }) => count === counts[id]))
  expect(faults).toEqual([])
  expect(browsers.filter(({ streams }) => streams < 2)).toEqual([])
})
