/** Raises the level of the cluster after an upgrade, on the node that leads the meta group. */

import { TroupeError } from '../../../../base/error.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { MemberProgress } from '../../../../contract/model/member.ts'
import type { Groups } from '../group/groups.ts'

interface ActivationPorts {
  readonly groups: Groups
  readonly isAlive: (node: NodeId) => boolean
  /** Whether a member runs another version than this node, or the cluster does not use this version's level yet. */
  readonly introductions: { readonly isMixed: boolean }
}

/**
 * Raises the level because an operator asks for it. Throws if a member is down or not upgraded.
 *
 * @param without a member that is down, and whose version does not count
 */
export function activate(ports: ActivationPorts, without: NodeId | undefined): MemberProgress {
  if (without !== undefined && ports.isAlive(without))
    throw new TroupeError('CONFLICT', `${without} is up, so its version counts: upgrade it, or stop it`)
  if (ports.groups.raiseLevel(without)) return { isDone: false, replicas: 0 }
  if (!ports.introductions.isMixed) return { isDone: true, replicas: 0 }
  throw obstacle(ports, without, 'CONFLICT', (node) => `or run \`troupe activate --without ${node}\``)
}

/**
 * Lets the members agree on their level before a change that needs it. Throws if they cannot.
 *
 * @param lost a member that never comes back, so that its version does not count
 */
export function awaitLevel(ports: ActivationPorts, lost: NodeId | undefined): MemberProgress {
  if (ports.groups.isLevelHeld) {
    const command = lost === undefined ? 'troupe activate' : `troupe activate --without ${lost}`
    throw new TroupeError('UNSUPPORTED', `the new version is not activated yet: run \`${command}\` first`)
  }
  if (ports.groups.raiseLevel(lost)) return { isDone: false, replicas: 0 }
  throw obstacle(ports, lost, 'NO_QUORUM', () => 'or replace it')
}

function obstacle(
  { groups, isAlive }: ActivationPorts,
  ignored: NodeId | undefined,
  code: 'CONFLICT' | 'NO_QUORUM',
  otherwise: (node: NodeId) => string,
): TroupeError {
  const away = groups.members.filter((node) => node !== ignored && !isAlive(node))
  const [first] = away
  if (first === undefined) return new TroupeError('UNSUPPORTED', 'a node runs an older version: upgrade it first')
  return new TroupeError(
    code,
    `the members have not agreed on their version yet, which needs all of them: start ${away.join(', ')}, ${otherwise(first)}`,
  )
}
