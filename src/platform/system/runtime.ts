import { TroupeError } from '../../base/error.ts'

const { bun, deno } = process.versions

/** The program that runs this code. Bun and Deno imitate Node, except for some of its internals. */
export const RUNTIME: 'Node' | 'Bun' | 'Deno' = bun !== undefined ? 'Bun' : deno !== undefined ? 'Deno' : 'Node'

/** npm only warns of an older Node, on which one task could see the `AsyncLocalStorage` of another. */
export function refuseOldNode(): void {
  const { node } = process.versions
  if (RUNTIME !== 'Node' || Number.parseInt(node, 10) >= 26) return
  throw new TroupeError('UNSUPPORTED', `Troupe needs Node 26 or newer, got ${node}: install a newer Node`)
}
