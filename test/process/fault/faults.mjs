/**
 * Lets the disk and the clock of a node fail. The node loads this module before its own program. The JSON file that
 * FAULTS_FILE names says which faults there are at the moment: see `FaultSettings`.
 */

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { beginSync, losePower, noteWrite } from './unsynced.mjs'

const { appendFileSync, constants, fdatasync, fdatasyncSync, fsyncSync, openSync, readFileSync, writeSync } = fs
const { now } = Date
const file = process.env.FAULTS_FILE ?? ''
const LOOK_MS = 20

/** @type {Map<number, { path: string, isDirect: boolean }>} The open files. Direct writes return when the device has the bytes. */
const files = new Map()
/** @type {import('./faults.ts').FaultSettings} */
let settings = {}
let lookedAt = Number.NEGATIVE_INFINITY

function look() {
  if (performance.now() - lookedAt < LOOK_MS) return settings
  lookedAt = performance.now()
  try {
    settings = JSON.parse(readFileSync(file, 'utf8'))
  } catch {
    // The file is missing until the first fault, and incomplete while the test writes it.
  }
  return settings
}

/** @param {number} ms */
function block(ms) {
  if (ms > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Takes the time that the device needs for a sync, or fails like a broken one. */
function useDevice() {
  const { syncMs = 0, isBroken = false, isStuck = false } = look()
  if (isBroken) {
    appendFileSync(`${file}.failed`, '.')
    throw Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO', errno: -5, syscall: 'fdatasync' })
  }
  block(isStuck ? Number.POSITIVE_INFINITY : syncMs)
}

/** @type {typeof openSync} */
fs.openSync = (path, flags, mode) => {
  const descriptor = openSync(path, flags, mode)
  const isDirect = typeof flags === 'number' && (flags & constants.O_DSYNC) !== 0
  files.set(descriptor, { path: String(path), isDirect })
  return descriptor
}

/**
 * @param {number} descriptor
 * @param {Uint8Array} bytes
 * @param {[offset: number, length: number, position?: number]} place
 */
function write(descriptor, bytes, ...[offset, length, position]) {
  // Only files are written at a position. A socket may have the descriptor of a file that was closed.
  if (typeof position !== 'number') return writeSync(descriptor, bytes, offset, length)
  const { path, isDirect } = files.get(descriptor) ?? { path: '', isDirect: false }
  const { hasPower = true, isMortal = false } = look()
  if (isMortal && !isDirect) noteWrite(path, position, length)
  if (!hasPower) {
    const part = Math.floor((Math.random() * length) / 512) * 512
    writeSync(descriptor, bytes, offset, part, position)
    losePower()
    process.kill(process.pid, 'SIGKILL')
    block(Number.POSITIVE_INFINITY)
  }
  const written = writeSync(descriptor, bytes, offset, length, position)
  if (isDirect) useDevice()
  return written
}

/** @param {(descriptor: number) => void} sync */
function syncing(sync) {
  return (/** @type {number} */ descriptor) => {
    useDevice()
    const end = beginSync(files.get(descriptor)?.path ?? '')
    sync(descriptor)
    end()
  }
}

/**
 * Waits in another thread, so that the engine goes on.
 * @param {number} descriptor
 * @param {fs.NoParamCallback} done
 */
function syncLater(descriptor, done) {
  const { syncMs = 0, isBroken = false, isStuck = false } = look()
  if (isStuck) return
  const end = beginSync(files.get(descriptor)?.path ?? '')
  const settle = (/** @type {Error | null} */ error) => {
    if (error === null) end()
    done(error)
  }
  if (!isBroken) {
    setTimeout(() => fdatasync(descriptor, settle), syncMs)
    return
  }
  try {
    useDevice()
  } catch (error) {
    setImmediate(() => done(/** @type {Error} */ (error)))
  }
}

Object.assign(fs, {
  writeSync: write,
  fdatasyncSync: syncing(fdatasyncSync),
  fsyncSync: syncing(fsyncSync),
  fdatasync: syncLater,
})
syncBuiltinESMExports()

Date.now = () => now() + (look().clockMs ?? 0)
