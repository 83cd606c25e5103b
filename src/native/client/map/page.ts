/** Reads one page of a shard's keys, in order and as of one moment. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import type { ReadOptions } from '../../../contract/contract.ts'
import { decodePage, encodeScan, type Page, type ScanQuery } from '../../format/command/command.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { refusal } from '../route/refusal.ts'
import type { Router } from '../route/router.ts'
import { localAnswer, maxAgeOf } from './local.ts'

/** Reads a page. The value of the operation is the encoded query. */
const PAGE: Verb<Page> = {
  operation: OPERATION.query,
  isWrite: false,
  encode(writer: ByteWriter, { value }: Operation<Page>): void {
    writer.raw(value)
  },
  decode(bytes: Uint8Array): Page {
    const page = decodePage(bytes)
    if (page.status !== 'ok') throw refusal(page.status, page.revision)
    return page
  },
  measured: { kind: 'map', operation: 'scan' },
}

const LOCAL_PAGE: Verb<Page> = {
  operation: OPERATION.localQuery,
  isWrite: false,
  encode(writer: ByteWriter, { value, maxAge }: Operation<Page>): void {
    writer.f64(maxAge)
    writer.raw(value)
  },
  decode(bytes: Uint8Array, operation: Operation<Page>): Page {
    return PAGE.decode(localAnswer(bytes, operation.receipt).reply, operation)
  },
  measured: PAGE.measured,
}

export function readPage(router: Router, shard: number, query: ScanQuery, options: ReadOptions): Promise<Page> {
  const writer = new ByteWriter()
  encodeScan(writer, query)
  const maxAge = maxAgeOf(options.read)
  const verb = maxAge < 0 ? PAGE : LOCAL_PAGE
  const operation = new Operation(verb, { map: query.map, shard, value: writer.take(0), maxAge })
  const page = router.submit(operation, options)
  // The node reads this page while the application takes the last one, which may not end the turn of the event loop.
  if (query.limit > 1) operation.link?.flush()
  return page
}
