/** Measures the memory of waiting messages: prints that of each node before and after a queue was filled. */

import { readFileSync } from 'node:fs'
import { repeat } from '../harness/inbox.mjs'
import { connect, serve } from '../system/troupe.mjs'

const SENDERS = 4096
const PROGRESS_MS = 10_000

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {number} count
 * @param {boolean} isJson
 */
export async function printWaiting(site, count, isJson) {
  const client = await connect(await serve(site, undefined))
  const before = site.pids.map(residentBytes)
  const run = await client.begin({ workload: 'queue.send', inflight: SENDERS, seconds: 0 })
  let sent = 0
  const stop = showProgress(site.pids, () => `${sent} messages`)
  const send = async () => {
    await run.operation(0, 0)
    sent++
  }
  await repeat(count, send, SENDERS).catch(refused).finally(stop)
  if (!isJson)
    console.log('node      waiting messages    RSS before MB     RSS after MB    RSS highest MB    bytes a message')
  for (const [at, pid] of site.pids.entries()) {
    const { now, highest } = residentBytes(pid)
    const first = before[at]?.now ?? 0
    const row = { node: `n${at + 1}`, waiting: sent, rssBeforeMb: mb(first), rssMb: mb(now), highestMb: mb(highest) }
    const bytes = Math.round((now - first) / sent)
    const cells = [row.waiting, row.rssBeforeMb, row.rssMb, row.highestMb, bytes]
    const text = `${row.node}  ${cells.map((cell) => String(cell).padStart(17)).join(' ')}`
    console.log(isJson ? JSON.stringify({ ...row, bytesOfMessage: bytes }) : text)
  }
  await client.close?.()
}

/**
 * Reports that the nodes take no more messages, so that the table shows how many they have taken.
 * @param {Error & { code?: string }} error
 */
function refused(error) {
  if (error.code !== 'OVERLOADED') throw error
  console.error(error.message)
  process.exitCode = 1
}

/**
 * Prints now and then how far a long measurement is, with the memory of its nodes. Returns a function that ends this.
 * @param {number[]} pids
 * @param {() => string} state
 */
export function showProgress(pids, state) {
  const from = performance.now()
  const timer = setInterval(() => {
    const seconds = Math.round((performance.now() - from) / 1000)
    console.error(`${seconds} s: ${state()}; ${pids.map((pid) => mb(residentBytes(pid).now)).join(', ')} MB`)
  }, PROGRESS_MS)
  return () => clearInterval(timer)
}

/**
 * The current and the highest memory of a process; NaN without /proc.
 * @param {number} pid
 */
export function residentBytes(pid) {
  let status = ''
  try {
    status = readFileSync(`/proc/${pid}/status`, 'utf8')
  } catch {}
  const kilobytes = (/** @type {string} */ field) => Number(new RegExp(`^${field}:\\s*(\\d+)`, 'm').exec(status)?.[1])
  return { now: 1024 * kilobytes('VmRSS'), highest: 1024 * kilobytes('VmHWM') }
}

/** @param {number} bytes */
export function mb(bytes) {
  return Math.round(bytes / 1e6)
}
