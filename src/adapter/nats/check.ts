/** Checks what the driver's promises need: the version of the server, JetStream, and writes that reach the disk. */

import type { ServerInfo } from '@nats-io/transport-node'
import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'
import { REAL_TIME } from '../shared/time.ts'
import { warn } from '../shared/warning.ts'
import type { JetStream } from './api.ts'
import type { Deadline } from './client.ts'

/** The oldest version of NATS that works. Older servers cannot create a consumer with a name. */
const LEAST_VERSION = [2, 9] as const
/** The first version of NATS that delivers messages later. */
const SCHEDULES_SINCE = [2, 12] as const
/** The first version of NATS that pauses consumers. */
const PAUSES_SINCE = [2, 11] as const
/** How long the other monitoring ports may take after the first has answered. */
const STRAGGLER_MS: Millis = 1500

/** Rejects unless a server answers, accepts the login, has a supported version, and runs JetStream for this account. */
export async function checkServer(api: JetStream, deadline: Deadline): Promise<void> {
  await api.client.connect(deadline)
  const { version } = api.client.server
  if (!isSince(version, LEAST_VERSION)) {
    throw new TroupeError(
      'UNSUPPORTED',
      `this NATS server has version ${version}: upgrade it to ${LEAST_VERSION.join('.')} or later`,
    )
  }
  await api.call('INFO', undefined, deadline)
}

/** Whether the server can deliver messages at a later time. */
export function hasSchedules({ version }: ServerInfo): boolean {
  return isSince(version, SCHEDULES_SINCE)
}

/** Whether the server can stop the deliveries of a consumer for a while. */
export function hasPauses({ version }: ServerInfo): boolean {
  return isSince(version, PAUSES_SINCE)
}

function isSince(version: string, [leastMajor, leastMinor]: readonly [number, number]): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  return major > leastMajor || (major === leastMajor && minor >= leastMinor)
}

interface ServerVariables {
  readonly server_id?: string
  readonly server_name?: string
  readonly version?: string
  readonly jetstream?: { readonly config?: { readonly sync_always?: boolean } }
}

interface JetStreamVariables {
  readonly meta_cluster?: { readonly cluster_size?: number }
}

/**
 * Rejects unless each server writes messages to its disk before it confirms them. Only the monitoring port tells
 * whether it does. A server that is down only causes a warning, as long as another one answers.
 *
 * @param monitors the addresses of the monitoring ports
 */
export async function checkDurability(monitors: readonly string[], signal: AbortSignal): Promise<void> {
  const answers = await askAll(monitors, signal)
  const reports = answers.filter((answer) => answer !== undefined)
  for (const { name, isSynced } of reports) {
    if (isSynced) continue
    throw new TroupeError(
      'UNSUPPORTED',
      `the NATS server ${name} confirms messages before they are on disk: set \`sync_interval: always\` in the section \`jetstream\` of its configuration (from version 2.10), or accept the loss with \`durability: 'os'\``,
    )
  }
  const silent = monitors.filter((_, at) => answers[at] === undefined)
  const servers = Math.max(...reports.map(({ clusterSize }) => clusterSize))
  if (new Set(reports.map(({ id }) => id)).size + new Set(silent).size < servers) {
    throw badArgument(
      'monitor',
      `the monitoring addresses of all ${servers} servers with JetStream`,
      monitors.join(', '),
    )
  }
  if (silent.length === 0) return
  warn(
    'TROUPE_NATS',
    `no monitoring port answers at ${silent.join(', ')}: make sure that each server has \`sync_interval: always\``,
  )
}

/** Throws if `checkDurability` would have no address to ask. */
export function checkMonitors(monitors: readonly string[]): void {
  if (monitors.length === 0) {
    throw new TroupeError(
      'UNSUPPORTED',
      "NATS confirms messages before they are on disk, unless `sync_interval` is `always` in the section `jetstream` of its configuration. Only the monitoring port tells this setting: pass its address as `monitor`, such as 'http://127.0.0.1:8222'. Or accept with `durability: 'os'` that a power failure can lose messages of the last 2 minutes.",
    )
  }
}

interface Report {
  readonly id: string
  readonly name: string
  readonly isSynced: boolean
  readonly clusterSize: number
}

/** Returns the report of each server, or undefined for one that does not answer. Rejects if none does. */
async function askAll(monitors: readonly string[], signal: AbortSignal): Promise<readonly (Report | undefined)[]> {
  const end = new JoinedSignal([signal])
  try {
    const asked = monitors.map((monitor) => reportOf(monitor, end.signal))
    await Promise.any(asked).catch(({ errors: [first] }: AggregateError) => Promise.reject(first))
    void pauseUnlessAborted(REAL_TIME, STRAGGLER_MS, end.signal).then(() => end.abort(undefined))
    return await Promise.all(asked.map((report) => report.catch(() => undefined)))
  } finally {
    end.abort(undefined)
    end.release()
  }
}

async function reportOf(monitor: string, signal: AbortSignal): Promise<Report> {
  const { server_id = monitor, server_name, version, jetstream }: ServerVariables = await ask(monitor, 'varz', signal)
  const { meta_cluster }: JetStreamVariables = await ask(monitor, 'jsz', signal)
  const isSynced = jetstream?.config?.sync_always === true
  return {
    id: server_id,
    name: `${server_name ?? monitor} (${version})`,
    isSynced,
    clusterSize: meta_cluster?.cluster_size ?? 1,
  }
}

async function ask(monitor: string, page: string, signal: AbortSignal): Promise<object> {
  try {
    const response = await fetch(new URL(page, monitor), { signal })
    return (await response.json()) as object
  } catch (cause) {
    signal.throwIfAborted()
    const said = String(cause instanceof Error ? (cause.cause ?? cause) : cause)
    const remedy =
      tlsRemedy(said) === undefined
        ? 'set `http_port` in its configuration, or check `monitor`'
        : 'check `monitor`. Name the file of a private authority in `NODE_EXTRA_CA_CERTS`'
    throw new TroupeError(
      'UNREACHABLE',
      `the monitoring port of NATS does not answer at ${monitor} (${said}): ${remedy}`,
      { details: { addresses: [monitor] }, cause },
    )
  }
}
