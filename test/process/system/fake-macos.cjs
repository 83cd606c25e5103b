/**
 * Makes Node on Linux take Troupe's branches for macOS, also in threads and child processes. Load it by `NODE_OPTIONS`.
 * `O_EXLOCK` becomes a real lock of flock(2), as it is on macOS.
 */

const { spawnSync } = require('node:child_process')
const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')
const threads = require('node:worker_threads')

const O_EXLOCK = 0x20
const { openSync } = fs

// Vitest's main process loads the binaries of its platform, and runs no test.
if (!process.argv[1]?.endsWith('vitest.mjs')) Object.defineProperty(process, 'platform', { value: 'darwin' })

fs.openSync = (path, flags, mode) => {
  if (typeof flags !== 'number' || (flags & O_EXLOCK) === 0) return openSync(path, flags, mode)
  const descriptor = openSync(path, flags & ~O_EXLOCK, mode)
  const words = flags & fs.constants.O_NONBLOCK ? ['--nonblock', '0'] : ['0']
  // The lock belongs to the open file, so it outlives this command.
  if (spawnSync('flock', words, { stdio: [descriptor] }).status === 0) return descriptor
  fs.closeSync(descriptor)
  throw Object.assign(new Error('EAGAIN: resource temporarily unavailable'), { code: 'EAGAIN' })
}

threads.Worker = new Proxy(threads.Worker, {
  construct: (Worker, [file, options]) => new Worker(file, { ...options, execArgv: ['--require', __filename] }),
})
syncBuiltinESMExports()
