const { bun, deno } = process.versions

/** The program that runs this code. Bun and Deno imitate Node, except for some of its internals. */
export const RUNTIME: 'Node' | 'Bun' | 'Deno' = bun !== undefined ? 'Bun' : deno !== undefined ? 'Deno' : 'Node'
