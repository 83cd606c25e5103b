/** The workload that all systems run: a workflow whose three steps each add 1, and whose caller waits for the result. */

import { randomUUID } from 'node:crypto'

export const workloads = ['workflow']
export const STEPS = ['first', 'second', 'third']

/**
 * @param {(id: string) => Promise<unknown>} execute runs a workflow with the input 0, and resolves with its result
 * @returns {import('../../harness/system.d.ts').SystemClient}
 */
export function clientOf(execute) {
  const operation = async () => {
    const result = await execute(randomUUID())
    if (result !== STEPS.length) throw new Error(`a workflow must return 3, got ${JSON.stringify(result)}`)
  }
  return { begin: () => ({ operation }) }
}
