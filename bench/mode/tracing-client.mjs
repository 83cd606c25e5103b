/** A program of `bench/mode/tracing.mjs`: it runs a number of calls at each message, and answers with their cost. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { repeat } from '../harness/inbox.mjs'
import { runsOf } from '../system/troupe-runs.mjs'

const CALLS = 1_000
const CALLS_PER_REQUEST = 10
const INFLIGHT = 64

/** @type {import('./tracing.mjs').Variant} */
const { dist, mode } = JSON.parse(String(process.argv[2]))
/** @type {typeof import('../../src/entry/index.ts')} */
const api = await import(`${dist}index.js`)
const troupe = await api.open({ engine: 'inline', ...(mode === 'plain' ? {} : { http: '127.0.0.1:0' }) })
const runs = runsOf(troupe, api)
/** @type {Map<string, import('../harness/system.d.ts').Run>} */
const begun = new Map()
const storage = new AsyncLocalStorage()
let requests = 0

/**
 * Handles a request in the way that this program measures.
 * @param {() => Promise<void>} handle
 */
function request(handle) {
  if (mode === 'plain') return handle()
  return storage.run({}, () => (mode === 'traced' ? traced(handle) : handle()))
}

/**
 * Handles a request as an HTTP server does that got the trace from its client. One trace in a hundred is sampled.
 * @param {() => Promise<void>} handle
 */
function traced(handle) {
  const id = (++requests).toString(16).padStart(32, '0')
  const headers = { traceparent: `00-${id}-${id.slice(16)}-0${requests % 100 === 0 ? 1 : 0}` }
  return troupe.trace('request', handle, { headers })
}

/** @param {string} workload */
async function measure(workload) {
  const run = begun.get(workload) ?? (await runs.begin(/** @type {any} */ ({ workload, inflight: INFLIGHT })))
  begun.set(workload, run)
  await run.fill?.(CALLS)
  let sequence = 0
  const handle = async () => {
    for (let call = 0; call < CALLS_PER_REQUEST; call++) await run.operation(0, sequence++)
  }
  const before = process.cpuUsage()
  await repeat(CALLS / CALLS_PER_REQUEST, () => request(handle), INFLIGHT)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / CALLS
}

process.on('message', (/** @type {{ workload: string }} */ { workload }) => {
  measure(workload).then(
    (micros) => process.send?.({ micros }),
    (error) => process.send?.({ failure: String(error?.stack ?? error) }),
  )
})
process.on('disconnect', () => process.exit(0))
process.send?.('ready')
