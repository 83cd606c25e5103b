/** Provides the facet of maps in Redis. */

import { compareKeys } from '../../base/key/key-order.ts'
import { orAborted } from '../../call/pause.ts'
import type {
  CallOptions,
  KeyRange,
  Maps,
  ReadOptions,
  Receipt,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import { wrongRevision } from '../../contract/errors.ts'
import type { Absent } from '../../contract/facet/map.ts'
import { type Argument, listOf, type Reply, textOf } from './link.ts'
import { MAP_SCRIPTS, REVISION_DIGITS } from './map-script.ts'
import type { RedisParts } from './parts.ts'

const PAGE = 200

export class RedisMaps implements Maps {
  readonly #parts: RedisParts

  constructor(parts: RedisParts) {
    this.#parts = parts
  }

  async get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    const values = `${this.#parts.names.map(map)}:values`
    const { reply } = await this.#parts.link.calls.run(options, (signal) =>
      this.#parts.link.execute((client) => client.hgetBuffer(values, key), signal, true),
    )
    const isLocal = options.read !== undefined && options.read !== 'linearizable'
    const receipt: Receipt = isLocal ? { ...this.#parts.receipt(), guarantee: 'local' } : this.#parts.receipt()
    return Buffer.isBuffer(reply) ? { ...storedOf(reply), receipt } : { value: undefined, receipt }
  }

  async set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    const { revision } = await this.#write('set', map, [key, value], options)
    return { revision, receipt: this.#parts.receipt() }
  }

  async delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    const { revision, isAbsent } = await this.#write('delete', map, [key], options)
    return { revision, receipt: this.#parts.receipt(), existed: !isAbsent }
  }

  async *scan(map: string, { from, until }: KeyRange, options: ScanOptions): AsyncGenerator<ScannedEntry, void> {
    let [low, high] = [`[${from}`, until === '' ? '+' : `(${until}`]
    if (until !== '' && compareKeys(from, until) >= 0) return
    for (let left = options.limit; left > 0; ) {
      const count = Math.min(left, PAGE)
      const found = listOf(await this.#read(map, [low, high, options.reverse ? 1 : 0, count], options))
      for (let at = 0; at < found.length; at += 2) {
        options.signal?.throwIfAborted()
        yield { key: textOf(found[at]), ...storedOf(found[at + 1] as Buffer) }
      }
      if (found.length === 0) return
      left -= found.length / 2
      const last = `(${textOf(found.at(-2))}`
      if (options.reverse) high = last
      else low = last
    }
  }

  async #read(map: string, given: readonly Argument[], options: CallOptions): Promise<Reply> {
    const answer = await this.#parts.link.calls.run(options, (signal) =>
      this.#parts.link.script(MAP_SCRIPTS.scan, this.#parts.names.map(map), given, { signal, isRepeatable: true }),
    )
    return answer.reply
  }

  async #write(
    script: 'set' | 'delete',
    map: string,
    given: readonly Argument[],
    options: WriteOptions,
  ): Promise<{ readonly revision: bigint; readonly isAbsent: boolean }> {
    const { ifRevision } = options
    const args = [...given, ifRevision === undefined ? '' : `${ifRevision}`]
    const shared = { script: MAP_SCRIPTS[script], key: this.#parts.names.map(map), isRepeatable: false }
    const starting = this.#parts.starts.wait(map)
    if (starting !== undefined) await this.#parts.link.calls.run(options, (signal) => orAborted(starting, signal))
    const { reply } = await this.#parts.batches.run(shared, args, options)
    const answer = textOf(reply)
    const revision = BigInt(answer.slice(1))
    if (answer[0] === 'c') throw wrongRevision(ifRevision ?? 0n, revision)
    return { revision, isAbsent: answer[0] === 'a' }
  }
}

function storedOf(bytes: Buffer): { readonly value: Uint8Array; readonly revision: bigint } {
  const revision = BigInt(bytes.toString('latin1', 0, REVISION_DIGITS))
  return { value: new Uint8Array(bytes.subarray(REVISION_DIGITS)), revision }
}
