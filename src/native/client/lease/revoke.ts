/** Revokes leases. */

import { isTransient, LONG_PAUSES, retry } from '../../../call/retry.ts'
import { encodeLease, LEASE_COMMAND } from '../../format/command/lease.ts'
import { commandVerb, type Done } from '../route/body.ts'
import type { NotedLease } from '../route/lease-notes.ts'
import type { Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

/** A lease may be revoked twice, so the command needs no session and may be sent again. */
export const REVOKE: Verb<Done> = { ...commandVerb(LEASE_COMMAND.revoke), isWrite: false }
const AT_ONCE = 1000

/** Revokes leases of another program. It tries until that succeeds, or the driver closes. */
export async function revokeAll(router: Router, leases: readonly NotedLease[]): Promise<void> {
  const revoke = ({ shard, id }: NotedLease): Promise<unknown> =>
    retry(router, { ...LONG_PAUSES, isTransient }, undefined, () =>
      router.ask(REVOKE, shard, {}, (writer) => encodeLease(writer, id)),
    )
  for (let at = 0; at < leases.length; at += AT_ONCE) await Promise.all(leases.slice(at, at + AT_ONCE).map(revoke))
}
