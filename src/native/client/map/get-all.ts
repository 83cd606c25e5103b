/** Reads many keys of a hashed map, with one request for the keys of each shard. */

import { required } from '../../../base/assert.ts'
import { ByteReader } from '../../../base/binary/bytes.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import type { Absent, CallOptions, StoredValue } from '../../../contract/contract.ts'
import { encodeGet, STATUS } from '../../format/command/command.ts'
import { MOST_GETS } from '../../format/wire/gets.ts'
import { OPERATION, REPLY, readReply } from '../../format/wire/request.ts'
import { encodeValue } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { GET } from './record.ts'

type Found = StoredValue | Absent

const FOUND: ReadonlySet<number | undefined> = new Set([STATUS.ok, STATUS.absent, STATUS.expiring])

/** A key without a plain answer is missing in the result. */
const GETS: Verb<readonly (Found | undefined)[]> = {
  operation: OPERATION.gets,
  isWrite: false,
  encode: encodeValue,
  decode(answer, operation) {
    const all: (Found | undefined)[] = []
    for (const reader = new ByteReader(answer, 1); reader.remaining > 0;) {
      const { id, status, bytes } = readReply(reader)
      if (status === REPLY.answered && FOUND.has(bytes[0])) all[id] = GET.decode(bytes, operation as Operation<never>)
    }
    return all
  },
  measured: GET.measured,
}

/** The shards must be known. A key that its request has not answered is read alone, which handles each refusal. */
export async function getAll<Result>(
  router: Router,
  { map, keys }: { readonly map: string; readonly keys: readonly string[] },
  options: CallOptions,
  convert: (found: Found, key: string) => Result,
): Promise<Result[]> {
  const deadline = router.clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
  const results = Array.from<Result>({ length: keys.length })
  const keyAt = (at: number): string => required(keys[at], 'a key')
  const take = (at: number, found: Found): void => {
    results[at] = convert(found, keyAt(at))
  }
  const alone = async (at: number, call: CallOptions): Promise<void> =>
    take(at, await router.submit(new Operation(GET, { map, key: keyAt(at) }), call))
  const together = async (shard: number, places: readonly number[]): Promise<unknown> => {
    const value = router.bodies.write((writer) => {
      for (const at of places) {
        const start = writer.length
        writer.u32(0)
        encodeGet(writer, { map, key: keyAt(at) })
        writer.patchU32(start, writer.length - start - 4)
      }
    })
    const all = await router.submit(new Operation(GETS, { map, shard, value, calls: places.length }), options)
    for (const [part, at] of places.entries()) if (all[part] !== undefined) take(at, all[part])
    const left = { ...options, timeout: timeLeft(deadline, router.clock.now()) }
    return Promise.all(places.filter((_, part) => all[part] === undefined).map((at) => alone(at, left)))
  }
  const reads: Promise<unknown>[] = []
  const open = new Map<number, number[]>()
  for (const [at, key] of keys.entries()) {
    const shard = router.shardOf(map, key)
    const places = open.getOrInsertComputed(shard, () => [])
    if (places.push(at) === MOST_GETS) reads.push(together(shard, places.splice(0)))
  }
  for (const [shard, places] of open)
    reads.push(...(places.length > 1 ? [together(shard, places)] : places.map((at) => alone(at, options))))
  await Promise.all(reads)
  return results
}
