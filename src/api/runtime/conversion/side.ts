/** A side of a conversion is its source or its target: a map of any kind, with the few calls that a conversion needs. */

import { defined, invalidArgument, shown } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import type {
  CallOptions,
  MapMark,
  RegisterWriteOptions,
  Revision,
  ScannedEntry,
  TransactionEffect,
} from '../../../contract/contract.ts'
import type { MapIdentity, MapOpener } from '../../data/map/catalogue.ts'
import type { HandleParts } from '../../data/map/map-handle.ts'
import { hasCrdtValue, type KindEntry, mapOfKind } from '../../data/map/map-kind.ts'
import { batchesOf } from '../copy/copier.ts'

/** The most keys that a conversion has under way. Each is a call of its own. */
export const BATCH_KEYS = 512
const ALL_KEYS = { from: '', until: '' }

type Stored = Pick<ScannedEntry, 'value' | 'revision' | 'ttl'>

interface Copied extends ScannedEntry {
  /** The time from which the `ttl` counts. Default: that of the write. */
  readonly since?: WallMillis
}

/** The right of one run to write. The engine refuses its writes once another run has taken over. */
export interface Epoch {
  /** Numbers the marks of strong maps, and the writes to them. */
  readonly step: number
  /** Fences the writes to maps without a leader. Undefined if the engine has no such tokens. */
  readonly token?: string | undefined
  /** Rejects with `FENCED` if another run has taken over. */
  readonly confirm: () => Promise<void>
  /** Changes keys of other strong maps, in a transaction that depends on the epoch. */
  commit(plan: () => Promise<readonly TransactionEffect[]>): Promise<void>
}

export interface Side {
  scan(): AsyncIterable<ScannedEntry>
  read(key: string): Promise<Stored | undefined>
  /** Reads the remaining time of a key, and the engine's time. Not for Paxos maps, which have neither. */
  lifetime(key: string): Promise<{ readonly ttl?: Millis; readonly time?: WallMillis }>
  /**
   * Writes a key of the target. Unless the map is eventually consistent, it rejects with `CONFLICT` if the key has
   * another revision, or is present for `0n`.
   */
  write(entry: Copied, ifRevision: Revision, epoch: Epoch): Promise<unknown>
  /** Only a strong map bars calls. The others only delete the keys of `source` once they are `converted`. */
  mark(state: MapMark['state'], epoch: Epoch, source: Side): Promise<void>
}

export interface SidePorts {
  readonly parts: HandleParts
  readonly opener: MapOpener
  readonly call: CallOptions
}

export function sideOf(ports: SidePorts, map: MapIdentity): Side {
  return map.kind === 'strong' ? strongSide(ports, map.name) : leaderlessSide(ports, map)
}

function strongSide({ parts: { driver }, call }: SidePorts, map: string): Side {
  const { maps } = driver
  const [mark, convey, peek] = [maps.mark?.bind(maps), maps.convey?.bind(maps), maps.peek?.bind(maps)]
  if (mark === undefined || convey === undefined || peek === undefined) {
    const remedy = 'stop the programs that use the map, and copy its keys with `scan` and `setMany`'
    throw new TroupeError('UNSUPPORTED', `the driver '${driver.name}' cannot convert maps: ${remedy}`)
  }
  return {
    scan: () => maps.scan(map, ALL_KEYS, { ...call, reverse: false, limit: Number.POSITIVE_INFINITY }),
    read: async (key) => {
      const found = await peek(map, key, call)
      return found.value === undefined ? undefined : found
    },
    lifetime: (key) => peek(map, key, call),
    write: ({ key, value, ttl, since }, ifRevision, { step }) =>
      convey(map, key, value, { ...call, ...defined({ ttl, since }), ifRevision, step }),
    mark: (state, { step }) => mark(map, { state, step }, call),
  }
}

function leaderlessSide(ports: SidePorts, identity: MapIdentity): Side {
  const { parts, opener, call } = ports
  const { codec } = parts
  const write = identity.kind === 'paxos' ? writeRegister : writeEventual
  const map = mapOfKind(opener, identity)
  const stored = ({ value, revision, ttl }: Omit<KindEntry, 'key'>): Stored => ({
    value: codec.lenient.encode(value),
    revision,
    ...defined({ ttl }),
  })
  async function* scan(): AsyncGenerator<ScannedEntry> {
    for await (const entry of map.scan(call)) {
      const { key } = entry
      if (hasCrdtValue(entry))
        throw invalidArgument(`the key ${shown(key)} has a \`crdt\` value, which no other kind of map can merge`)
      if (entry.others !== undefined)
        throw invalidArgument(`the values of the key ${shown(key)} are in conflict: choose one with \`troupe settle\``)
      yield { key, ...stored(entry) }
    }
  }
  return {
    scan,
    read: async (key) => {
      const found = await map.get(key, call)
      return found && stored(found)
    },
    lifetime: (key) => parts.driver.eventualMaps.read(identity.name, key, { ...call, isNewest: true, isDated: true }),
    write: (entry, ifRevision, { token }) =>
      write(ports, identity.name, entry, { ...call, warrant: token, ifRevision }),
    mark: async (state, { token, confirm }, source) => {
      if (state !== 'converted') return
      for await (const batch of batchesOf(source.scan(), BATCH_KEYS)) {
        if (token === undefined) await confirm()
        await allEnded(batch.map(async ({ key }) => write(ports, identity.name, { key }, { ...call, warrant: token })))
      }
    },
  }
}

/** A key with its new value, or without one for a deletion. */
type Change = Pick<ScannedEntry, 'key'> & Partial<Copied>

function writeRegister(
  { parts }: SidePorts,
  map: string,
  { key, value }: Change,
  options: RegisterWriteOptions,
): Promise<unknown> {
  const { registers } = parts.driver
  return value === undefined ? registers.delete(map, key, options) : registers.set(map, key, value, options)
}

function writeEventual(
  { parts }: SidePorts,
  map: string,
  { key, value, ttl, since }: Change,
  options: RegisterWriteOptions,
): Promise<unknown> {
  const { eventualMaps, name } = parts.driver
  const write = { steps: [{ type: 'newest', value }], context: [] } as const
  if (ttl === undefined) return eventualMaps.write(map, key, write, options)
  if (eventualMaps.writeTimed === undefined)
    throw new TroupeError(
      'UNSUPPORTED',
      `the driver '${name}' cannot let the key ${shown(key)} expire: remove its \`ttl\``,
    )
  return eventualMaps.writeTimed(map, key, { ...write, ttl, keepTtl: false, ...defined({ since }) }, options)
}
