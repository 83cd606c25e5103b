/** The in-memory view of what all groups have in the log, and the staging of their writes. */

import { assert, required } from '../../../../base/assert.ts'
import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogPosition } from '../../protocol/core.ts'
import type { Entry, RaftWrite } from '../../protocol/raft/message.ts'
import type { RecoveredGroup } from '../log-device.ts'
import { Usage } from './entry-table.ts'
import { encodeVote, nextChain, RECORD, type RecordHead } from './format.ts'
import { GroupLog } from './group-log.ts'
import { PayloadCache, type Payloads, WholePayloads } from './payload-cache.ts'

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

interface StagingPorts {
  readonly record: (head: RecordHead, payload: Uint8Array) => void
}

/** Applies a group's writes to the in-memory view of the log and passes them on as records. */
export class Staging {
  readonly #content: LogContent
  readonly #ports: StagingPorts

  constructor(content: LogContent, ports: StagingPorts) {
    this.#content = content
    this.#ports = ports
  }

  stage(id: GroupId, write: RaftWrite): void {
    const group = this.#content.group(id)
    switch (write.type) {
      case 'entries':
        this.#entries(group, write.entries)
        break
      case 'hard-state':
        group.term = write.term
        group.vote = write.vote
        this.#record(RECORD.hardState, { group: id, index: 0, term: write.term, chain: 0 }, encodeVote(write.vote))
        break
      case 'snapshot':
        group.install(write.position, write.chain)
        this.#record(RECORD.installed, { group: id, ...write.position, chain: write.chain }, NO_BYTES)
        break
    }
  }

  compact(id: GroupId, upTo: LogPosition): void {
    const group = this.#content.group(id)
    if (upTo.index <= group.start.index) return
    const chain = required(group.chainAt(upTo.index), `the hash chain of group ${id} at entry ${upTo.index}`)
    group.compact(upTo, chain)
    this.#record(RECORD.compacted, { group: id, ...upTo, chain }, NO_BYTES)
  }

  #entries(group: GroupLog, entries: readonly Entry[]): void {
    const first = entries[0]
    if (first === undefined) return
    group.truncate(first.index)
    if (first.index !== group.table.last + 1) assert(false, `new entries of group ${group.id} continue its log`)
    let chain = group.chainAt(first.index - 1) ?? 0
    for (const { index, term, kind: name, payload } of entries) {
      const kind = name === 'command' ? RECORD.command : RECORD[name]
      const payloadCrc = crc32(payload)
      chain = nextChain(chain, { kind, term, index, payloadCrc })
      group.table.append(term, kind, chain, payload.length)
      this.#content.cache.add(group, index, payload)
      this.#ports.record({ group: group.id, index, term, kind, chain, payloadCrc, length: payload.length }, payload)
    }
  }

  #record(kind: number, head: Pick<RecordHead, 'group' | 'index' | 'term' | 'chain'>, payload: Uint8Array): void {
    const { group, index, term, chain } = head
    const payloadCrc = crc32(payload)
    this.#ports.record({ group, index, term, kind, chain, payloadCrc, length: payload.length }, payload)
  }
}
