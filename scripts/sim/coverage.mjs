/** Counts, with V8's coverage, which functions of the engine and the client a simulation has called. */

import { Session } from 'node:inspector/promises'
import { sep } from 'node:path'
import { pathToFileURL } from 'node:url'

/** The code that runs in production, without `platform/`, which the simulation replaces. */
const FOLDERS = ['api/data', 'api/message', 'api/transaction', 'native']

/** @typedef {Record<string, boolean>} Functions whether each was called, by its file, position and name */

/**
 * Starts to count. Call it before the package is loaded.
 * @param {string} dist
 */
export async function countFunctions(dist) {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: false, detailed: false })
  const base = `${pathToFileURL(dist).href}/`
  return {
    /** @returns {Promise<Functions>} */
    async take() {
      const { result } = await session.post('Profiler.takePreciseCoverage')
      /** @type {Functions} */
      const functions = {}
      for (const { url, functions: found } of result) {
        const file = url.startsWith(base) ? url.slice(base.length) : ''
        if (!FOLDERS.some((folder) => file.startsWith(`${folder}/`))) continue
        for (const { functionName, ranges } of found) {
          const [range] = ranges
          // Functions without a name are whole files, and callbacks, which count with the function around them.
          if (functionName === '' || functionName.startsWith('<') || range === undefined) continue
          functions[`${file} ${range.startOffset} ${functionName}`] = range.count > 0
        }
      }
      return functions
    },
  }
}

/**
 * Lists the functions that no seed has called. Without `--workload`, 200 seeds leave at most 5 % of all. Their kinds:
 *
 * - the end of a client, such as `driverClosed`: a simulated one loses its power instead;
 * - answers to damaged files, newer formats and mistakes in the program, such as `malformed` and `tooNew`;
 * - formats that only version 0.1.0 has written, such as `loadExpired`;
 * - amounts that a short run does not reach, such as `#split` of a large table and `resume` of a full connection;
 * - facts that only tests ask for, such as `get valueBytes`;
 * - methods that an interface demands from a part without a use for them, such as `query` of the outbox.
 *
 * @param {readonly Functions[]} all the counts of each thread
 * @returns {{ total: number, missing: { file: string, names: string[] }[] }}
 */
export function summarizeFunctions(all) {
  /** @type {Functions} */
  const called = {}
  for (const functions of all) {
    for (const [name, isCalled] of Object.entries(functions)) called[name] = called[name] === true || isCalled
  }
  /** @type {Map<string, string[]>} */
  const missing = new Map()
  for (const name of Object.keys(called).sort()) {
    if (called[name]) continue
    const [file = '', , ...rest] = name.split(' ')
    missing.set(file, [...(missing.get(file) ?? []), rest.join(' ')])
  }
  const rows = [...missing].map(([file, names]) => ({ file: file.split('/').join(sep), names }))
  return { total: Object.keys(called).length, missing: rows }
}
