/** Measures the way in which most programs write durably: append a record to a growing file, then sync. */

import { fdatasyncSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { VALUE_BYTES } from '../harness/built.mjs'

export const name = 'append'
export { missing, workloads } from './disk.mjs'

/** @param {import('../harness/site.mjs').Site} site */
export async function serve(site) {
  return site.folder('append')
}

/** @param {string} folder */
export async function connect(folder) {
  const file = openSync(join(folder, 'records'), 'a')
  /** @type {(records: number) => Promise<void>} */
  const append = async (records) => {
    writeSync(file, Buffer.alloc(records * VALUE_BYTES, 1))
    fdatasyncSync(file)
  }
  /** @type {import('../harness/system.d.ts').SystemClient} */
  const measured = { begin: ({ inflight }) => ({ operation: () => append(inflight), batch: inflight }) }
  return measured
}
