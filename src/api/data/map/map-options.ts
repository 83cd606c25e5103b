/** The options of reads and writes of maps, such as `ack`: how many replicas must have a write. */

import {
  badArgument,
  checkChoice,
  checkFlag,
  inheriting,
  invalidArgument,
  refuseUnknownOptions,
} from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type {
  Accepted,
  AckOptions,
  CallOptions,
  ExpiryOptions,
  ReadLevel,
  ReadOptions,
  WriteOptions,
} from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { CALL_OPTIONS, checkedCall, checkFence } from '../call.ts'
import { checkedExpiry, EXPIRY_OPTIONS } from './expiry.ts'

/** Options of a read of a map. */
export interface MapReadOptions extends CallOptions<Duration> {
  /**
   * How fresh the read must be. `'linearizable'` (the default): it sees every write that was acknowledged before the
   * call. `'local'`: the nearest replica answers with what it has, and `receipt.ageMs` says how old that is.
   * `{ maxStaleness }`: the same, but the read fails when that replica is older.
   */
  readonly read?: 'linearizable' | 'local' | { readonly maxStaleness: Duration }
}

/** Options of a write of a map that is committed before the call resolves. */
export interface MapWriteOptions extends WriteOptions<Duration> {
  /**
   * Which replicas must have the write before the call resolves: a majority (`'quorum'`, the default), or `'all'`. While
   * a replica is down, a call with `'all'` ends with `OUTCOME_UNKNOWN` at its `timeout`, although the write has usually
   * taken effect. For `'leader'`, see {@link LeaderWriteOptions}.
   */
  readonly ack?: 'quorum' | 'all'
}

/** Options of a write of a map that waits for the leader only. */
export interface LeaderWriteOptions extends CallOptions<Duration>, ExpiryOptions<Duration> {
  /**
   * The call resolves once the leader has stored the write, before it is executed. The write is lost if the leader fails
   * or is cut off before a majority has it, and the next read need not see it.
   */
  readonly ack: 'leader'
  /** Not allowed, because the leader answers before it could check a condition. */
  readonly ifRevision?: never
  /** Not allowed, because the leader answers before it could check a token. */
  readonly fence?: never
}

export type AnyWriteOptions<Time = Millis> = WriteOptions<Time> & { readonly ack?: 'leader' | 'quorum' | 'all' }

export const READ_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'read'])
const READ_LEVEL_OPTIONS: ReadonlySet<string> = new Set(['maxStaleness'])

export function checkedRead<Options extends MapReadOptions>(
  call: string,
  given: Options,
  known: ReadonlySet<string> = READ_OPTIONS,
): Options & ReadOptions {
  const options = checkedCall(call, given, known)
  const read = options.read === undefined ? undefined : readLevelOf(options.read)
  return (read === options.read ? options : inheriting(options, { ...options, read })) as Options & ReadOptions
}

type WriteCall =
  `map.${'set' | 'delete' | 'update' | 'touch' | 'increment' | 'getAndSet' | 'getAndDelete' | 'setMany' | 'deleteMany' | 'remember'}`

const known = (...names: string[]): ReadonlySet<string> => new Set([...CALL_OPTIONS, ...names])

/** The options of each call that writes. */
const WRITE_OPTIONS: Readonly<Record<WriteCall, ReadonlySet<string>>> = {
  'map.set': known('ifRevision', 'fence', 'ack', ...EXPIRY_OPTIONS),
  'map.delete': known('ifRevision', 'fence', 'ack'),
  'map.update': known('fence', 'ttl'),
  'map.touch': known('ifRevision', 'fence'),
  'map.increment': known('min', 'max', 'fence', 'ttl'),
  'map.getAndSet': known('ifRevision', 'fence', ...EXPIRY_OPTIONS),
  'map.getAndDelete': known('ifRevision', 'fence'),
  'map.setMany': known('fence', ...EXPIRY_OPTIONS),
  'map.deleteMany': known('fence'),
  'map.remember': known('ttl'),
}

export function checkedWrite<Options extends AnyWriteOptions<Duration>>(
  call: WriteCall,
  given: Options,
): Options & WriteOptions {
  const options = checkedExpiry(checkedCall(call, given, WRITE_OPTIONS[call]))
  checkAck(options)
  checkFence(options.fence)
  const { ifRevision } = options
  if (ifRevision !== undefined && !(typeof ifRevision === 'bigint' && ifRevision >= 0n)) {
    const remedy = 'pass the `revision` of an entry, or 0n for a key that must not exist yet'
    throw badArgument('ifRevision', 'a bigint of at least 0n', ifRevision, { remedy })
  }
  return options
}

/** Returns a read level as drivers take it. */
function readLevelOf(read: MapReadOptions['read']): ReadLevel {
  if (read === 'linearizable' || read === 'local') return read
  if (read?.maxStaleness === undefined) throw badArgument('read', "'linearizable', 'local' or { maxStaleness }", read)
  refuseUnknownOptions('`read`', read, READ_LEVEL_OPTIONS)
  return { maxStalenessMs: checkedDuration('read.maxStaleness', read.maxStaleness, 0, Number.POSITIVE_INFINITY) }
}

function checkAck(options: AnyWriteOptions): void {
  if (options.ack === undefined) return
  checkChoice('ack', options.ack, ['leader', 'quorum', 'all'])
  const condition = (['ifRevision', 'fence'] as const).find((name) => options[name] !== undefined)
  if (options.ack !== 'leader' || condition === undefined) return
  throw invalidArgument(
    `\`${condition}\` cannot be used with \`ack: 'leader'\`, which answers before the condition is checked: ` +
      "use `ack: 'quorum'`",
  )
}

/** Whether a write asks for another acknowledgement than the default. */
export function hasAck(options: AnyWriteOptions): options is AckOptions {
  return options.ack !== undefined && options.ack !== 'quorum'
}

interface KeyWrite {
  readonly map: string
  readonly key: string
  /** Undefined deletes the key. */
  readonly value: Uint8Array | undefined
}

/** Writes with `ack: 'leader'` or `'all'`. A driver without these levels gives more than the first, and refuses the second. */
export async function writeWithAck(
  { name, maps }: CompleteDriver,
  { map, key, value }: KeyWrite,
  options: AckOptions,
): Promise<Accepted> {
  const { ack, ...plain } = options
  if (ack === 'all') {
    if (maps.writeWithAck !== undefined) return maps.writeWithAck(map, key, value, options)
    const message = `the driver '${name}' cannot wait for all replicas, as \`ack: 'all'\` asks: write without \`ack\``
    throw new TroupeError('UNSUPPORTED', message, { details: { driver: name } })
  }
  const { receipt } = await (maps.writeWithAck?.(map, key, value, options) ??
    (value === undefined ? maps.delete(map, key, plain) : maps.set(map, key, value, plain)))
  // Leave out a revision even if it is known, so that no program comes to rely on it.
  return { receipt }
}

/** An option of `get` on all kinds of maps. */
export interface ReceiptOption {
  /**
   * With `true`, the call resolves with an object also if the key is absent. Its `value` is then undefined, and its
   * `receipt` says how far to trust that.
   */
  readonly receipt?: boolean
}

/** The option with which `get` always resolves with an object. */
export interface WithReceipt {
  readonly receipt: true
}

export function checkReceipt({ receipt }: ReceiptOption): void {
  if (receipt !== undefined) checkFlag('receipt', receipt)
}
