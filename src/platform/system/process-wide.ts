/**
 * Returns a value that all copies of the package in this thread share, and creates it at the first call. A development
 * server may evaluate Troupe's modules again after each edit.
 */
export function processWide<Value>(name: string, create: () => Value): Value {
  const shared = globalThis as Record<symbol, Value | undefined>
  const key = Symbol.for(`troupe.${name}`)
  shared[key] ??= create()
  return shared[key]
}
