/** Starts V8's garbage collector. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export type Collection = 'young' | 'everything'

/** Returns a function that collects garbage. V8's flag for it applies only to contexts that are created while it is set. */
export function garbageCollector(): (what: Collection) => void {
  setFlagsFromString('--expose-gc')
  const collect: unknown = runInNewContext('globalThis.gc')
  setFlagsFromString('--no-expose-gc')
  if (typeof collect !== 'function') return () => {}
  return (what) => (what === 'young' ? collect({ type: 'minor' }) : collect())
}
