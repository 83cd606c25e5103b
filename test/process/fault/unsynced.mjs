/** Remembers what a power cut may take back: the writes to files that were not synced since. */

import fs from 'node:fs'

const { closeSync, existsSync, openSync, readSync, writeSync } = fs

/** @type {{ path: string, position: number, before: Uint8Array }[]} */
let writes = []

/**
 * Call it before a write.
 * @param {string} path
 * @param {number} position
 * @param {number} length
 */
export function noteWrite(path, position, length) {
  const before = new Uint8Array(length)
  const file = openSync(path, 'r')
  readSync(file, before, 0, length, position)
  closeSync(file)
  writes.push({ path, position, before })
}

/**
 * Returns a function for the end of a sync that begins now: later writes are not part of it.
 * @param {string} path
 */
export function beginSync(path) {
  const synced = new Set(writes.filter((write) => write.path === path))
  return () => {
    writes = writes.filter((write) => !synced.has(write))
  }
}

/** Takes back a random part of the writes, the last one first. */
export function losePower() {
  for (const { path, position, before } of writes.reverse()) {
    if (Math.random() < 0.5 || !existsSync(path)) continue
    const file = openSync(path, 'r+')
    writeSync(file, before, 0, before.length, position)
    closeSync(file)
  }
}
