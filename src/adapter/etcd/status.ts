/** Describes an etcd cluster as Troupe describes its own. */

import { ignoring, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, ClusterStatus } from '../../contract/contract.ts'
import { METHODS, rangeRequest } from './api.ts'
import type { EtcdClient } from './client.ts'
import type { EtcdKeys } from './names.ts'
import type { Fields } from './protobuf.ts'

const CONNECT_MS: Millis = 5000
/** The oldest version of etcd that the driver supports. Older ones lack transactions that compare ranges. */
const LEAST_VERSION = [3, 4] as const

/** Rejects unless a member answers, lets this user read the driver's keys, and has a supported version. */
export async function checkEtcd(client: EtcdClient, names: EtcdKeys, options: CallOptions): Promise<void> {
  const version = await client.calls.run({ timeout: CONNECT_MS, ...options }, async (signal) => {
    await client.send(METHODS.range, rangeRequest(names.maps), signal)
    return (await client.send(METHODS.status, [], signal).catch(unlessForRoot))?.text(2)
  })
  // Only versions from 3.5 on hide their number.
  if (version === undefined) return
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const [leastMajor, leastMinor] = LEAST_VERSION
  if (major > leastMajor || (major === leastMajor && minor >= leastMinor)) return
  throw new TroupeError(
    'UNSUPPORTED',
    `this etcd has version ${version}: upgrade it to ${LEAST_VERSION.join('.')} or later`,
  )
}

/** The status has no group, or no members, if only root may ask for them. */
export function etcdStatus(client: EtcdClient, keys: EtcdKeys, options: CallOptions): Promise<ClusterStatus> {
  return client.calls.run(options, async (signal) => {
    const [list, status] = await Promise.all([
      client.send(METHODS.members, [], signal).catch(unlessForRoot),
      client.send(METHODS.status, [], signal).catch(unlessForRoot),
    ])
    const header = (status ?? list ?? (await client.send(METHODS.localRange, rangeRequest(keys.maps), signal))).message(
      1,
    )
    const members = list?.messages(2) ?? []
    const names = new Map(members.map((member) => [member.number(1), member.text(2)]))
    return {
      cluster: BigInt.asUintN(64, header.number(1)).toString(16),
      answeredBy: names.get(header.number(2)),
      level: undefined,
      mendedPieces: 0,
      // List all members, because etcd does not tell which of them are up.
      members: members.map((member) => ({
        node: member.text(2),
        address: hostOf(member.text(4)),
        state: 'up',
        generation: 0,
      })),
      groups: status === undefined ? [] : [groupOf(status, names)],
    }
  })
}

function groupOf(status: Fields, names: ReadonlyMap<bigint, string>): ClusterStatus['groups'][number] {
  return {
    group: 0,
    shard: 0,
    leader: names.get(status.number(4)),
    term: Number(status.number(6)),
    replicas: [...names.values()],
    commitIndex: Number(status.number(5)),
    appliedIndex: Number(status.number(7) || status.number(5)),
    lastIndex: Number(status.number(5)),
  }
}

/** Some releases of etcd 3.5 and 3.6 tell their status, or also their members, only to root (etcd-io/etcd#21663). */
const unlessForRoot = ignoring('FORBIDDEN')

/**
 * The host and port of a member.
 *
 * @param address such as `http://127.0.0.1:2379`; empty for a member that has not started yet
 */
function hostOf(address: string): string {
  return URL.canParse(address) ? new URL(address).host : address
}

/** Rejects unless a member with a quorum answers, and lets this user read the driver's keys. */
export async function pingEtcd(client: EtcdClient, names: EtcdKeys, options: CallOptions): Promise<void> {
  await client.calls.run(options, (signal) => client.send(METHODS.range, rangeRequest(names.maps), signal))
}
