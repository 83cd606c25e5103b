/** Finds out whether the program still refers to an object. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Collects garbage until the object is gone. Finalizers need some rounds. */
export async function isCollected(weak: WeakRef<object>): Promise<boolean> {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  for (let round = 0; round < 10; round++) {
    await new Promise((resolve) => setImmediate(resolve))
    collect()
    if (weak.deref() === undefined) return true
  }
  return false
}
