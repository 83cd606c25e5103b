/** Gives the clock of `faults.mjs` to the whole replica: also to `new Date()`, and to the threads of its node and backups. */

import '../fault/faults.mjs'
import { syncBuiltinESMExports } from 'node:module'
import threads from 'node:worker_threads'

globalThis.Date = new Proxy(Date, {
  construct: (real, given, target) => Reflect.construct(real, given.length > 0 ? given : [real.now()], target),
})

// Troupe starts its threads without preloaded modules.
threads.Worker = new Proxy(threads.Worker, {
  construct: (Worker, [entry, options]) => new Worker(entry, { ...options, execArgv: ['--import', import.meta.url] }),
})
syncBuiltinESMExports()
