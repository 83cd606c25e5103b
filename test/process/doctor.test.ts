import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { ProcessCluster } from './cluster.ts'
import { OsProcess, root, troupe, until } from './os-process.ts'

/** A folder within the package, so that the programs can import `troupe` by name. */
const scratch = join(root, 'temp', 'process')
let directory: string
let cluster: ProcessCluster

/** Writes a module that Node.js loads before the program of a node. Returns the environment variable for that. */
function plant(name: string, code: string): Readonly<Record<string, string>> {
  const path = join(directory, `${name}.mjs`)
  writeFileSync(path, code)
  return { NODE_OPTIONS: `--import ${pathToFileURL(path).href}` }
}

const SLOW_DISK = `
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
const { fdatasync } = fs
fs.fdatasync = (file, done) => void setTimeout(() => fdatasync(file, done), 120)
syncBuiltinESMExports()
`
const WRONG_CLOCK = `
const { now } = Date
Date.now = () => now() + 5000
`
const BUSY_PROGRAM = `
import { defineActor, open } from 'troupe'
const compute = () => {
  const end = performance.now() + 500
  while (performance.now() < end);
}
const shop = defineActor('shop', { state: () => 0, handlers: { price: compute } })
const troupe = await open({ connect: process.argv[2].split(',') })
const actor = await troupe.spawn(shop)
for (;;) {
  await actor.call.price()
  await new Promise((resolve) => setTimeout(resolve, 300))
}
`

beforeAll(async () => {
  mkdirSync(scratch, { recursive: true })
  directory = mkdtempSync(join(scratch, 'doctor-'))
  const environments = new Map([
    ['n2', plant('disk', SLOW_DISK)],
    ['n3', plant('clock', WRONG_CLOCK)],
  ])
  cluster = await ProcessCluster.start({
    environmentOf: (name) => environments.get(name) ?? {},
    client: { logLevel: 'warn' },
  })
})
afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true, force: true })
})

test('`troupe doctor` names each of the problems that the test causes, with a remedy, and ends with exit code 1', async () => {
  const connect = cluster.addresses.join(',')
  const program = join(directory, 'busy.mjs')
  writeFileSync(program, BUSY_PROGRAM)
  const busy = new OsProcess(process.execPath, [program, connect])
  const client = await cluster.client()
  const other = await cluster.client()
  // On a busy machine this takes long, and the other problems would be over by then.
  await until(async () => (await client.cluster.events({ module: 'actor' })).events.length > 0)
  await busy.end()

  const full = client.queue(defineQueue('full', { limit: 1 }))
  await full.send('a', { key: 'k' })
  await expect(full.send('b', { key: 'k' })).rejects.toMatchObject({ code: 'FULL' })

  const ticks = client.queue(defineQueue('ticks', { limit: 1, overflow: 'drop-oldest' }))
  for (const tick of [1, 2]) await ticks.send(tick, { key: 'k' })

  await client.lock('nightly')
  const waiting = other.lock('nightly', { timeout: 60_000 }).catch(() => undefined)

  const mails = client.queue(defineQueue('mails', { maxAttempts: 1 }))
  mails.work(() => Promise.reject(new Error('no such user')))
  await mails.send('a')
  for (let round = 0; round < 4; round++) {
    await until(async () => (await mails.stats()).dead === 1)
    if (round === 3) break
    await mails.redrive()
    await new Promise((resolve) => setTimeout(resolve, 600))
  }

  const stop = new AbortController()
  const users = client.map(defineMap<number>('users'))
  const writes = (async () => {
    while (!stop.signal.aborted) await Promise.all(Array.from({ length: 50 }, (_, at) => users.set('hot', at)))
  })()
  const causes = [
    /^SLOW_DISK: the disk of n2 took/,
    /^CLOCK_SKEW: the clock of n3 is \d+\.\d s ahead/,
    /^EVENT_LOOP_BLOCKED: On \(client\), shop \S+ blocks the event loop in compute \(file:.*busy\.mjs:5/,
    /^HOT_KEY: one key of the map 'users' gets \d+ % of all calls/,
    /^QUEUE_FULL: the queue 'full' is full/,
    /^LIMIT_REACHED: On .+, a limit was reached for 'full': a call failed with FULL/,
    /^LIMIT_REACHED: On .+, a limit was reached for 'ticks': the queue is full/,
    /^DEAD_LETTER_LOOP: the dead letters of the queue 'mails' were sent back 3 times/,
    /^LOCK_WAIT: 1 call waits for the lock 'nightly'/,
  ]
  // On a busy machine, the key may get too few calls while `troupe doctor` looks.
  await expect
    .poll(async () => {
      const { code, stdout } = await troupe(['doctor', '--connect', connect])
      const found = [...stdout.matchAll(/^(?:WARNING|ERROR) (\w+)\n {2}(.*(?:\n {2}.*)*)/gm)].map(
        ([, name, text = '']) => `${name}: ${text.replaceAll(/\n */g, ' ')}`,
      )
      return { code, missing: causes.filter((cause) => !found.some((text) => cause.test(text))) }
    })
    .toEqual({ code: 1, missing: [] })
  expect((await troupe(['doctor', '--json', '--connect', connect])).stdout).not.toMatch(/\bhot\b/)
  stop.abort()
  await writes
  await other.close()
  await waiting
})
