/** The verbs by which a conversion moves keys, and the marking of a map in all its shards: see `MARK_COMMAND`. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { KeyInterval } from '../../../base/key/key-interval.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type { WallMillis } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import type { Absent, CallOptions, MapMark, StoredValue, Written } from '../../../contract/contract.ts'
import { decodeCommandReply, encodeGet, encodeHead, encodeMaps } from '../../format/command/command.ts'
import { encodePut } from '../../format/command/key.ts'
import { DATE_BYTES, DATED_PEEK_QUERY, MARK_COMMAND, writeMark } from '../../format/command/map-mark.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { ASK } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { despiteMoves, type RangedMaps } from './ranged.ts'
import { GET } from './record.ts'

export type Peeked = (StoredValue | Absent) & { readonly time?: WallMillis }

export const PEEK: Verb<Peeked> = {
  operation: OPERATION.query,
  isWrite: false,
  encode(writer, operation): void {
    writer.u8(DATED_PEEK_QUERY)
    encodeGet(writer, operation)
  },
  decode(bytes, operation): Peeked {
    const found = GET.decode(bytes, operation)
    const time = new ByteReader(bytes, bytes.length - DATE_BYTES).u53() / 1000
    return found.value === undefined
      ? { ...found, time }
      : { ...found, value: found.value.subarray(0, -DATE_BYTES), time }
  },
}

/** The `token` of the operation is the step of its conversion. */
export const CONVEY: Verb<Written> = {
  operation: OPERATION.command,
  isWrite: true,
  encode(writer, operation): void {
    encodeHead(writer, MARK_COMMAND.convey, operation)
    encodePut(writer, operation)
    writer.u53(operation.token)
  },
  decode(bytes, { receipt }): Written {
    const { status, revision } = decodeCommandReply(bytes)
    if (status === 'fenced') throw overtaken()
    if (status !== 'ok') throw refusal(status, revision)
    return { revision: BigInt(revision), receipt }
  },
}

export function conveySince(since: WallMillis): Verb<Written> {
  const encode: Verb<Written>['encode'] = (writer, operation) => {
    encodeHead(writer, MARK_COMMAND.conveySince, operation)
    encodePut(writer, operation)
    writer.u53(operation.token)
    writer.u53(Math.round(since * 1000))
  }
  return { ...CONVEY, encode }
}

const MARK: Verb<void> = {
  operation: OPERATION.command,
  isWrite: true,
  encode(writer, operation): void {
    encodeHead(writer, MARK_COMMAND.mark, operation)
    writer.raw(operation.value)
  },
  decode(bytes): void {
    const { status, revision } = decodeCommandReply(bytes)
    if (status === 'fenced') throw overtaken()
    if (status === 'full')
      throw new TroupeError('TOO_LARGE', 'the cluster has converted too many maps: export and import this one')
    if (status === 'conflict')
      throw new TroupeError(
        'INVALID_ARGUMENT',
        'a key of the map ends with a lease, which cannot move: end the lease first',
      )
    if (status !== 'ok') throw refusal(status, revision)
  },
}

/**
 * Marks a map in each shard that has keys of it. A range shard passes its marks on with its keys, if it has not sealed
 * them yet. So the call ends only when each marked shard still owns its keys afterwards.
 */
export async function markMap(
  { router, ranged }: { readonly router: Router; readonly ranged: RangedMaps },
  map: string,
  mark: MapMark,
  options: CallOptions,
): Promise<void> {
  const markIn = async (shards: readonly number[]): Promise<void> => {
    await allEnded(
      [...new Set(shards)].map((shard) => {
        const value = router.bodies.write((writer) => writeMark(writer, [map, mark]))
        return router.submit(new Operation(MARK, { shard, value }), options)
      }),
    )
  }
  if (!isRanged(map)) return markIn(await router.whenReady(options))
  await ranged.whenReady(options)
  await despiteMoves(router, options, async () => {
    const parts = partsOf(router.routes.ranges, { map, from: '', until: '' })
    await markIn(parts.map(({ shard }) => shard))
    await Promise.all(parts.map((part) => checkOwner(router, part, options)))
  })
  // Only the hash shards know the leases of the keys, once the range shards have done their follow-ups.
  if (mark.state === 'frozen') await markIn(router.shards)
}

/** Rejects with `Moved` unless the shard owns the interval. */
function checkOwner(
  router: Router,
  part: KeyInterval & { readonly shard: number },
  options: CallOptions,
): Promise<unknown> {
  return router.ask(ASK, part.shard, options, (writer) => encodeMaps(writer, '', 1, [part]))
}

function overtaken(): TroupeError {
  return new TroupeError('FENCED', 'another run has taken this conversion over: let that one finish')
}
