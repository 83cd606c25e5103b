/** Asks a node for its view of the cluster. */

import { malformed } from '../../base/binary/bytes.ts'
import type { CallOptions, ClusterStatus } from '../../contract/contract.ts'
import { OPERATION } from '../format/wire/request.ts'
import { readJson } from './route/json.ts'
import { Operation, type Verb } from './route/operation.ts'
import type { Router } from './route/router.ts'

const STATUS: Verb<ClusterStatus> = {
  operation: OPERATION.status,
  isWrite: false,
  isForAnyNode: true,
  encode(): void {},
  decode(bytes: Uint8Array): ClusterStatus {
    const status = readJson(bytes, 'a status')
    if (!isStatus(status)) throw malformed('the status of a cluster must have lists of its members and groups')
    return status
  },
}

export function askStatus(router: Router, options: CallOptions): Promise<ClusterStatus> {
  return router.submit(new Operation(STATUS, {}), options)
}

/** Checks only that both lists exist: the status comes from an engine whose version fits the driver's. */
function isStatus(status: unknown): status is ClusterStatus {
  if (typeof status !== 'object' || status === null) return false
  return 'members' in status && Array.isArray(status.members) && 'groups' in status && Array.isArray(status.groups)
}
