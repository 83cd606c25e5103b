/**
 * The `troupe` command, with all syncs in the place that SYNC_PLACE names: `engine` or `thread`. Otherwise the speed of
 * the disk would decide which of them a test covers.
 */

const BUILT = new URL('../../../dist/', import.meta.url)
const place = process.env.SYNC_PLACE

/** @type {typeof import('../../../src/platform/disk/syncs.ts')} */
const { Syncs } = await import(new URL('platform/disk/syncs.js', BUILT).href)
let hasSaid = false

Syncs.prototype.isQuick = () => {
  if (!hasSaid) console.log(`syncs wait in: ${place}`)
  hasSaid = true
  return place === 'engine'
}

await import(new URL('tool/cli/main.js', BUILT).href)
