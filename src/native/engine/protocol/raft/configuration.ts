/** The members of a group, as entries of its log and snapshots record them. */

import { shown } from '../../../../base/argument.ts'
import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { isNodeId, type NodeId } from '../../../../base/identity.ts'
import type { LogIndex } from '../core.ts'
import type { Configuration } from './message.ts'

const NODES_LIMIT = 1024

export interface ConfigurationEntry {
  readonly index: LogIndex
  readonly configuration: Configuration
}

/**
 * The configurations in a replica's log. The last one is in force, committed or not: two replicas that both used the
 * last committed one could elect two leaders (Raft thesis §4.1).
 */
export class Configurations {
  /**
   * The configurations in ascending order of their entries. The first one is in force where the log begins, so there is
   * always one.
   */
  #entries: readonly [ConfigurationEntry, ...ConfigurationEntry[]]
  /** The configuration that is in force now, in a field of its own because it is read for every acknowledgement. */
  present: ConfigurationEntry

  constructor(first: ConfigurationEntry, later: readonly ConfigurationEntry[] = []) {
    this.#entries = [first, ...later]
    this.present = later.at(-1) ?? first
  }

  /** Returns the configuration that is in force at this entry of the log. */
  at(index: LogIndex): ConfigurationEntry {
    return this.#entries.findLast((entry) => entry.index <= index) ?? this.#entries[0]
  }

  append(entry: ConfigurationEntry): void {
    this.#entries = [...this.#entries, entry]
    this.present = entry
  }

  /** Forgets the configurations after `lastKept`. Returns whether another one is in force now. */
  truncate(lastKept: LogIndex): boolean {
    if (this.present.index <= lastKept) return false
    const [first, ...later] = this.#entries
    this.#entries = [first, ...later.filter(({ index }) => index <= lastKept)]
    this.present = this.#entries.at(-1) ?? first
    return true
  }

  /** Forgets the configurations that were replaced up to `index`. */
  compact(index: LogIndex): void {
    if (this.#entries.length === 1) return
    this.#entries = [this.at(index), ...this.#entries.filter((entry) => entry.index > index)]
  }
}

export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter()
  for (const nodes of [configuration.incoming, configuration.outgoing, configuration.learners]) {
    writer.u32(nodes.length)
    for (const node of nodes) writer.text(node)
  }
  return writer.take()
}

export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const reader = new ByteReader(bytes)
  return { incoming: readNodes(reader), outgoing: readNodes(reader), learners: readNodes(reader) }
}

function readNodes(reader: ByteReader): NodeId[] {
  const count = reader.u32()
  if (count > NODES_LIMIT) throw malformed(`a configuration must have at most ${NODES_LIMIT} nodes, got ${count}`)
  const nodes: NodeId[] = []
  for (let at = 0; at < count; at++) {
    const node = reader.text(64)
    if (!isNodeId(node)) throw malformed(`the configuration of a group has the invalid node name ${shown(node)}`)
    if (nodes.includes(node))
      throw malformed(`the configuration of a group must name each node only once, got ${node} twice`)
    nodes.push(node)
  }
  return nodes
}
