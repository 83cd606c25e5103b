/** The in-memory view of what all groups have in the log. */

import type { GroupId } from '../../../../base/identity.ts'
import type { RecoveredGroup } from '../log-device.ts'
import { GroupLog } from './group-log.ts'
import { PayloadCache, type Payloads, WholePayloads } from './payload-cache.ts'
import { Usage } from './usage.ts'

export class LogContent {
  readonly usage: Usage = new Usage()
  readonly groups: Map<GroupId, GroupLog> = new Map()
  readonly cache: Payloads

  /** @param cacheBytes how many bytes of payloads stay in memory; default: all */
  constructor(cacheBytes?: number) {
    this.cache = cacheBytes === undefined ? new WholePayloads() : new PayloadCache(this.usage, cacheBytes)
  }

  /** The group's log; empty when the group is new. */
  group(id: GroupId): GroupLog {
    const known = this.groups.get(id)
    if (known !== undefined) return known
    const group = new GroupLog(id, this.usage)
    this.groups.set(id, group)
    return group
  }

  recovered(): ReadonlyMap<GroupId, RecoveredGroup> {
    return new Map([...this.groups.values()].map((group) => [group.id, group.recovered()]))
  }
}
