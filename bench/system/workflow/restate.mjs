/**
 * Measures one server of Restate, which syncs each step. The caller's process also serves the workflow's code.
 * The server looks for a newer release when it starts. So both processes run in a network that has only loopback.
 */

import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readlinkSync, realpathSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { createServer } from 'node:http2'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { find } from '../../harness/built.mjs'
import { eventually } from '../../harness/site.mjs'
import { CACHE, installPeers, peer } from './peers.mjs'
import { clientOf, STEPS } from './three-steps.mjs'

export const name = 'restate'
export { workloads } from './three-steps.mjs'

const SERVER = join(CACHE, `node_modules/@restatedev/restate-server-linux-${process.arch}/bin/restate-server`)
/** In a network of their own, all ports are free. */
const PORTS = { ingress: 8080, admin: 9070, code: 9080 }
const CONFIGURATION = `disable-telemetry = true
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
listen-mode = "tcp"
log-filter = "warn"
ingress.bind-port = ${PORTS.ingress}
admin.bind-port = ${PORTS.admin}
`
/** The arguments with which `unshare` runs the command that follows them in a new network. */
const ISOLATED = ['--map-root-user', '--net', 'sh', '-c', '"$0" link set lo up && exec "$@"', find('ip') ?? 'ip']
const TIMEOUT_MS = 120_000
const agent = new Agent({ keepAlive: true })

export function missing() {
  if (find('nsenter') === undefined || spawnSync('unshare', [...ISOLATED, 'true']).status !== 0)
    return 'it needs a network namespace: Linux with `unshare`, `nsenter` and `ip`, and the right to use user namespaces'
  return installPeers() ?? (existsSync(SERVER) ? undefined : `it has no server for ${process.arch}`)
}

/**
 * Resolves with the id of the server's process, once that is in its network.
 * @param {import('../../harness/site.mjs').Site} site
 */
export async function serve(site) {
  const file = join(site.directory, 'restate.toml')
  writeFileSync(file, CONFIGURATION)
  const { pid } = site.start('restate-n0', 'unshare', [...ISOLATED, SERVER, '--config-file', file])
  await eventually(async () => {
    if (readlinkSync(`/proc/${pid}/exe`) !== realpathSync(SERVER)) throw new Error('the server has not started')
  }, 30_000)
  return pid
}

/** @param {unknown} pid */
export function launcherOf(pid) {
  return ['nsenter', '--target', String(pid), '--user', '--net', '--preserve-credentials']
}

export async function connect() {
  const { createEndpointHandler, workflow } = peer('@restatedev/restate-sdk')
  /** @type {(context: { run(name: string, step: () => number): Promise<number> }, input: number) => Promise<number>} */
  const run = async (context, input) => {
    let count = input
    for (const step of STEPS) count = await context.run(step, () => count + 1)
    return count
  }
  const services = [workflow({ name: 'counting', handlers: { run } })]
  const server = createServer(createEndpointHandler({ services, logger: () => {} }))
  await once(server.listen(PORTS.code, '127.0.0.1'), 'listening')
  await eventually(() => post(PORTS.admin, '/deployments', { uri: `http://127.0.0.1:${PORTS.code}` }), TIMEOUT_MS)
  const execute = (/** @type {string} */ id) => post(PORTS.ingress, `/counting/${id}/run`, 0)
  let probes = 0
  await eventually(() => execute(`probe-${probes++}`), TIMEOUT_MS)
  return clientOf(execute)
}

/**
 * Uses `node:http`, because `fetch` would take more processor time from the server.
 * @param {number} port
 * @param {string} path
 * @param {unknown} body
 */
async function post(port, path, body) {
  const headers = { 'content-type': 'application/json' }
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers, agent })
  const [response] = await once(sent.end(JSON.stringify(body)), 'response')
  const answer = await text(response)
  if (response.statusCode >= 300) throw new Error(`${path} has answered ${response.statusCode}: ${answer}`)
  return JSON.parse(answer)
}
