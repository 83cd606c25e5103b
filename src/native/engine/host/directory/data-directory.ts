/**
 * A data directory belongs to one node of one cluster for ever, and counts the node's starts. Its file `charter` stores
 * what the node has agreed with the other members.
 */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { TroupeError } from '../../../../base/error.ts'
import { isNodeId, type NodeId } from '../../../../base/identity.ts'
import { REMEDY } from '../disk-error.ts'
import { DoubledFile, missing, type ReportRepair } from '../doubled-file.ts'
import { beginHead, hasHead } from '../log/head.ts'
import { segmentNumbers } from '../log/segments.ts'
import { type Disk, type Done, toPromise } from '../port.ts'

/**
 * The format of the whole data directory. Increase it with every change that gives older logs or snapshots another
 * meaning, in whichever part. Format 1 had queues without weights and outboxes without lanes.
 */
const FORMAT = 2

export interface Identity {
  readonly cluster: string
  readonly node: NodeId
  /** The number of this start, from 1. This number distinguishes a restarted node from a node that only reconnected. */
  readonly generation: number
  /** A random number for each of the last starts, the newest last: an older copy lacks the newer ones. */
  readonly starts: readonly number[]
}

type Owner = Pick<Identity, 'cluster' | 'node'>

/** How many starts are remembered. */
const STARTS_LIMIT = 64

/**
 * Reads the identity in a data directory, as of the node's last start; undefined if the directory is empty. Throws
 * `DATA_DAMAGED`, `VERSION_SKEW`.
 */
export function readIdentity(disk: Disk, report?: ReportRepair): Identity | undefined {
  const content = identityFile(disk).read(segmentNumbers(disk.list()).length > 0, report)
  if (content === undefined) return
  // Refuse a log without the file `head`, because a log that lost its end would look complete.
  if (!hasHead(disk)) throw missing('head')
  return decode(content)
}

/**
 * Claims a data directory for this node and counts a start; the returned identity is durable. `start` is a random
 * number.
 *
 * Throws `WRONG_CLUSTER` when the directory belongs to another cluster or node, and `DATA_DAMAGED`, `VERSION_SKEW` or
 * `DISK_FAILED`; then nothing was changed.
 */
export async function claimDirectory(disk: Disk, owner: Owner, start: number): Promise<Identity> {
  const previous = readIdentity(disk)
  if (previous !== undefined) checkOwner(previous, owner)
  else await toPromise((done) => beginHead(disk, done))
  const starts = [...(previous?.starts ?? []), start].slice(-STARTS_LIMIT)
  const identity = { cluster: owner.cluster, node: owner.node, generation: (previous?.generation ?? 0) + 1, starts }
  await toPromise((done) => identityFile(disk).replace(encode(identity), done))
  return identity
}

/** The random numbers by which the log recognises what earlier starts of the node have written. */
export function saltsOf({ generation, starts }: Identity): readonly number[] {
  // Version 0.1.0 only counted its starts, and wrote the salt 0.
  const hasUnnamed = starts.length < STARTS_LIMIT && generation > starts.length
  return hasUnnamed ? [0, ...starts] : starts
}

function checkOwner(found: Identity, owner: Owner): void {
  if (found.cluster === owner.cluster && found.node === owner.node) return
  throw new TroupeError(
    'WRONG_CLUSTER',
    `the data directory belongs to node ${found.node} of cluster ${found.cluster}, but this is node ${owner.node} of ` +
      `cluster ${owner.cluster}. Nothing was changed. Correct \`dataDir\`, \`node\` or \`cluster\`.`,
    { details: { found, wanted: owner } },
  )
}

/** The file with the random name of the directory. */
export function nameFile(disk: Disk): DoubledFile {
  return new DoubledFile(disk, { name: 'directory', format: 1 })
}

function identityFile(disk: Disk): DoubledFile {
  return new DoubledFile(disk, { name: 'identity', format: FORMAT, oldest: FORMAT })
}

function encode(identity: Identity): Uint8Array {
  const writer = new ByteWriter()
  writer.text(identity.cluster)
  writer.text(identity.node)
  writer.u53(identity.generation)
  writer.u32(identity.starts.length)
  for (const start of identity.starts) writer.u53(start)
  return writer.take()
}

function decode(content: Uint8Array): Identity {
  const reader = new ByteReader(content)
  const cluster = reader.text()
  const node = reader.text()
  if (!isNodeId(node))
    throw new TroupeError('DATA_DAMAGED', `the file \`identity\` is damaged: it has no valid node name. ${REMEDY}`, {
      details: { file: 'identity' },
    })
  const generation = reader.u53()
  // Version 0.1.0 stored only the number of starts.
  const count = reader.remaining === 0 ? 0 : reader.u32()
  return { cluster, node, generation, starts: reader.list(count, () => reader.u53()) }
}

const MANIFEST_REMEDY =
  'No data was changed. Restore the file from a backup. Or remove it and name a running member in `join`: the node ' +
  'gets its content from there.'

/** Writes manifests, one at a time. Of the manifests that arrive meanwhile, only the newest is written. */
export class ManifestFile {
  readonly #file: DoubledFile
  #isWriting = false
  #waiting: { readonly bytes: Uint8Array; readonly done: Done[]; readonly hasCopy: boolean } | undefined

  constructor(disk: Disk) {
    this.#file = new DoubledFile(disk, { name: 'charter', format: 1, remedy: MANIFEST_REMEDY })
  }

  get hasCopy(): boolean {
    return this.#file.isWhole
  }

  read(report?: ReportRepair): Uint8Array | undefined {
    return this.#file.read(false, report)
  }

  replace(bytes: Uint8Array, done: Done, hasCopy = false): void {
    this.#waiting = { bytes, hasCopy, done: [...(this.#waiting?.done ?? []), done] }
    if (!this.#isWriting) this.#next()
  }

  #next(): void {
    const next = this.#waiting
    this.#waiting = undefined
    this.#isWriting = next !== undefined
    if (next === undefined) return
    const written: Done = (error) => {
      for (const done of next.done) done(error)
      this.#next()
    }
    if (next.hasCopy) this.#file.replace(next.bytes, written)
    else this.#file.replaceAlone(next.bytes, written)
  }
}
