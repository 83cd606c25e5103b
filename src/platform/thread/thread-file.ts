/** Finds the entry files of Troupe's threads, and starts these threads. */

import { existsSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { Worker, type WorkerOptions } from 'node:worker_threads'
import { brotliDecompressSync } from 'node:zlib'
import { TroupeError } from '../../base/error.ts'
import { COMPILE_CACHE } from '../system/compile-cache.ts'

type ThreadName =
  | 'engine-thread'
  | 'actor-thread'
  | 'handler-thread'
  | 'watchdog-thread'
  | 'telemetry-thread'
  | 'postgres-thread'
  | 'backup-thread'

/** The flags in `NODE_OPTIONS` that say how to connect, which the threads need too. */
const NETWORK_FLAGS = /--dns-result-order[= ]+\S+|--(no-)?network-family-autoselection(?!\S)|--tls-(min|max)-v\S+/g

/** The flags of Node for a program that is given on the command line. They would prevent a thread from starting. */
const FLAGS_OF_EVAL = /^(--input-type|--eval|--print|-e|-p|-pe)\b/

/** Starts a thread that imports code of the application, and so needs its flags. */
export function startApplicationThread(entry: URL, options: WorkerOptions): Worker {
  const isEval = process.execArgv.some((flag) => FLAGS_OF_EVAL.test(flag))
  return new Worker(entry, isEval ? { ...options, execArgv: [] } : options)
}

/**
 * Starts a thread without the flags of Node, also those in `NODE_OPTIONS`. They are meant for the application: a preloaded
 * module must not run again, and `--input-type` would prevent the thread from starting.
 *
 * @param entry the thread's file, or its code
 */
export function startOwnThread(entry: URL | string, options: WorkerOptions): Worker {
  // A thread uses the compile cache if its process does. It inherits only the variable, not the call.
  const cache = COMPILE_CACHE.getCompileCacheDir?.()
  const env = {
    ...(cache && { NODE_COMPILE_CACHE: cache }),
    ...process.env,
    // With this variable of `node --watch`, the thread would send a message for each of its imports.
    WATCH_REPORT_DEPENDENCIES: '',
    NODE_OPTIONS: process.env.NODE_OPTIONS?.match(NETWORK_FLAGS)?.join(' ') ?? '',
  }
  return new Worker(entry, { ...options, eval: typeof entry === 'string', execArgv: [], env })
}

/** Finds the entry file of a thread. Throws `UNSUPPORTED` in a bundle that lacks it. */
export function threadFile(name: ThreadName): URL {
  const file = findThreadFile(name)
  if (file !== undefined) return file
  throw new TroupeError(
    'UNSUPPORTED',
    `cannot find ${name}.js next to ${here()}, where a bundler has put Troupe. Mark 'troupe' as external, or ` +
      `add troupe/dist/platform/${name}.js as a second entry of the bundle.`,
    { details: { bundle: here() } },
  )
}

/** Returns the URL of a thread's file or, in a bundle without that file, of the bundle. */
export function placeOfThread(name: ThreadName): string {
  return findThreadFile(name)?.href ?? here()
}

/** Returns the file of the engine's thread or, in a bundle without that file, its code. */
export async function engineEntry(): Promise<URL | string> {
  const file = findThreadFile('engine-thread')
  if (file !== undefined) return file
  const { ENGINE_SOURCE } = await import('./engine-source.ts')
  if (ENGINE_SOURCE === undefined) return threadFile('engine-thread')
  return brotliDecompressSync(Buffer.from(ENGINE_SOURCE, 'base64')).toString()
}

/** Looks for the entry file of a thread in `platform/` of this build or, for the sources, of `bundle`. */
function findThreadFile(name: ThreadName): URL | undefined {
  const own = here()
  // Search the folder above, too: bundlers put the common parts of several entries into a folder next to them.
  const names = ['./', '../'].flatMap((folder) => ['js', 'mjs', 'cjs'].map((type) => `${folder}${name}.${type}`))
  const ofSources = own.endsWith('.ts') ? [`../../../bundle/platform/${name}.js`] : []
  return [...names, ...ofSources].map((each) => new URL(each, own)).find((url) => existsSync(url))
}

function here(): string {
  // `import.meta.url` is undefined when a bundler has converted this file to CommonJS.
  return import.meta.url ?? pathToFileURL(__filename).href
}
