import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { endAll, OsProcess, root, until } from './os-process.ts'

/** A folder within the package, so that the program can import `troupe` by name. */
const scratch = join(root, 'temp', 'process')
let directory: string
beforeAll(() => {
  mkdirSync(scratch, { recursive: true })
  directory = mkdtempSync(join(scratch, 'overload-'))
})
afterAll(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

/** The number of reports, one each second. */
const SECONDS = sizeOf('overload', 10)
const TIMEOUT_MS = SECONDS * 10_000 + 180_000
const LIMIT = 2000
const MEGABYTE = 1_000_000
/**
 * The queue takes 2 MB, and 65,536 pending calls with their promises take some hundred MB. The rest is the log's newest
 * entries and Node itself.
 */
const CAP_MEGABYTES = 800

/**
 * Sends as fast as possible to a queue that it processes far more slowly, now and then without waiting for replies.
 * Prints a report each second.
 */
const APPLICATION = `
import { defineQueue, open } from 'troupe'

const jobs = defineQueue('jobs', { single: true, limit: ${LIMIT} })
const troupe = await open({ dataDir: process.env.DIRECTORY })
const queue = troupe.queue(jobs)
const codes = {}
const count = (code) => { codes[code] = (codes[code] ?? 0) + 1 }
let isOver = false
let sent = 0
const payload = new Uint8Array(1024)
// The timeout is long, because a busy machine replies late.
const longTimeout = { timeout: 300_000 }

async function produce() {
  while (!isOver) await queue.send(payload, longTimeout).then(() => { sent++ }, (error) => count(error.code ?? String(error)))
}
// Sends without waiting until a call is refused because too many are pending.
async function flood() {
  await queue.stats()
  while (!isOver) {
    let isRefused = false
    const answers = []
    while (!isRefused) {
      answers.push(queue.send(payload, longTimeout).then(() => { sent++ }, (error) => {
        isRefused ||= error.code === 'OVERLOADED'
        count(error.code ?? String(error))
      }))
      // Let replies arrive now and then. They need a turn of the event loop, and a refusal does not.
      if (answers.length % 1000 === 0) for (let turn = 0; turn < 10; turn++) await undefined
    }
    await Promise.all(answers)
    await new Promise((resolve) => setTimeout(resolve, 4000))
  }
}
const producers = [...Array.from({ length: 64 }, produce), flood()]
let worked = 0
let most = 0
queue.work(async () => {
  // Handle messages ten times as slowly as the senders send them, however fast the machine is.
  while (!isOver && (codes.FULL ?? 0) < 10 * (worked + 1)) await new Promise((resolve) => setTimeout(resolve, 10))
  worked++
}, { concurrency: 8 })
const hasSeenAll = () => most === ${LIMIT} && codes.FULL > 0 && codes.OVERLOADED > 0
for (let report = 0; report < ${SECONDS} || !hasSeenAll(); report++) {
  await new Promise((resolve) => setTimeout(resolve, 1000))
  globalThis.gc?.()
  // This call may be refused, too, or wait until the flood is over.
  queue.stats(longTimeout).then(({ waiting, leased }) => { most = Math.max(most, waiting + leased) }, (error) => count(error.code))
  console.log(JSON.stringify({ rss: process.memoryUsage().rss, sent, worked, most, codes }))
}
isOver = true
await Promise.all(producers)
await troupe.close()
console.log('over')
`

interface Report {
  readonly rss: number
  readonly sent: number
  readonly worked: number
  /** The most messages that were in the queue at once. */
  readonly most: number
  readonly codes: Readonly<Record<string, number>>
}

// Ten seconds are long enough for the log to fill up to its limit.
test(
  'when senders are faster than workers, they get FULL, or OVERLOADED if they do not wait for replies, and the memory of the nodes stays below its limit',
  async () => {
    const file = join(directory, 'application.mjs')
    writeFileSync(file, APPLICATION)
    const application = new OsProcess(process.execPath, ['--expose-gc', file], { DIRECTORY: join(directory, 'data') })
    await until(() => application.stdout.includes('over'), TIMEOUT_MS)
    const reports = application.stdout
      .split('\n')
      .filter((line) => line.startsWith('{'))
      .map((line): Report => JSON.parse(line))
    expect(reports.length).toBeGreaterThan(2)
    const rss = reports.map((report) => report.rss / MEGABYTE)
    const last = reports.at(-1)
    expect(Object.keys(last?.codes ?? {}).sort()).toEqual(['FULL', 'OVERLOADED'])
    expect(last?.codes.FULL ?? 0).toBeGreaterThan(5 * (last?.worked ?? 0))
    expect(last?.most).toBe(LIMIT)
    expect(Math.max(...rss)).toBeLessThan(CAP_MEGABYTES)
    if (IS_CAMPAIGN) console.log(JSON.stringify({ rssMegabytes: rss.map(Math.round), ...last }))
    const half = Math.ceil(rss.length / 2)
    expect(Math.max(...rss.slice(half))).toBeLessThan(Math.max(...rss.slice(0, half)) + 100)
  },
  TIMEOUT_MS + 10_000,
)
