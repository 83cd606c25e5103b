/** Finds and kills the processes of the nodes that `npm start` runs. */

import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/**
 * Waits until all three nodes are up, so that one fault does not run into the next.
 *
 * @param {import('troupe').Troupe} troupe
 */
export async function runningNodes(troupe) {
  for (;;) {
    const { cluster, members } = await troupe.cluster.status({ timeout: '1m' })
    // The pids of any other cluster may be those of another machine.
    if (cluster !== 'dev' || !members.every(({ address }) => address.startsWith('127.0.0.1:'))) {
      throw new Error('set TROUPE_CONNECT to the addresses that `npm start` prints')
    }
    const reports = await troupe.cluster.nodes({ timeout: '1m' })
    const nodes = reports.flatMap(({ node, facts }) => (facts === undefined ? [] : [{ node, pid: facts.pid }]))
    if (nodes.length === members.length && members.every(({ state }) => state === 'up')) return nodes
    await sleep(100)
  }
}

/**
 * Asks `troupe where` which node leads a key.
 *
 * @param {string} map
 * @param {string} key
 * @returns {Promise<string>}
 */
export async function leaderOf(map, key) {
  const command = fileURLToPath(new URL('bundle/cli/main.js', import.meta.resolve('troupe/package.json')))
  for (;;) {
    const { stdout } = await promisify(execFile)(process.execPath, [command, 'where', key, '--map', map, '--json'])
    const { leader } = JSON.parse(stdout)
    if (leader) return leader
  }
}

/** @param {{ node: string, pid: number }} victim */
export function kill({ node, pid }) {
  process.kill(pid, 'SIGKILL')
  console.log(`killed ${node} (pid ${pid})`)
}
