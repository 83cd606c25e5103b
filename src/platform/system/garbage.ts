/** Starts V8's garbage collector. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { lazy } from '../../base/lazy.ts'
import { RUNTIME } from './runtime.ts'

export type Collection = 'young' | 'everything'

/** Returns a function that collects garbage. V8's flag for it applies only to contexts that are created while it is set. */
export function garbageCollector(): (what: Collection) => void {
  // Bun has no V8, and throws for each flag.
  if (RUNTIME === 'Bun') return () => {}
  setFlagsFromString('--expose-gc')
  const collect: unknown = runInNewContext('globalThis.gc')
  setFlagsFromString('--no-expose-gc')
  if (typeof collect !== 'function') return () => {}
  return (what) => (what === 'young' ? collect({ type: 'minor' }) : collect())
}

/** The collector for transfers. A small transfer needs no collection, and so leaves the flags of V8 alone. */
export const collector: () => (what: Collection) => void = lazy(garbageCollector)
