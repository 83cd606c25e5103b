/** Imitates a cloud volume on 64-bit Linux, for programs that use the C library. */

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { find } from './built.mjs'

/**
 * Delays the syncs of all processes that start from now on.
 * @param {import('./site.mjs').Site} site
 * @param {number} ms
 */
export function slowDownSyncs(site, ms) {
  if (process.platform !== 'linux' || !find('cc'))
    throw new Error('--sync-ms needs Linux and a compiler for C23, such as GCC 16')
  const library = join(site.directory, 'slow-disk.so')
  const source = fileURLToPath(new URL('./slow-disk.c', import.meta.url))
  execFileSync('cc', ['-std=c23', '-shared', '-fPIC', `-DDELAY_US=${Math.round(1000 * ms)}`, '-o', library, source])
  process.env.LD_PRELOAD = library
}
