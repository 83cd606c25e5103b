/** Sends finished spans to the node that collects them, and receives those of others. */

import type { SpanExchange } from '../../contract/facet/nodes.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import { readSpans } from '../../telemetry/trace/read-spans.ts'
import { NO_SHARD, OPERATION } from '../format/wire/request.ts'
import { REPORT_LIMIT_BYTES } from '../format/wire/trace.ts'
import type { Router } from './route/router.ts'
import { ShardStream } from './stream/shard-stream.ts'

export class NativeSpans implements SpanExchange {
  readonly #router: Router

  constructor(router: Router) {
    this.#router = router
  }

  get isWanted(): boolean | undefined {
    const { collector, isInformed } = this.#router
    return isInformed ? collector !== undefined : undefined
  }

  report(spans: readonly SpanRecord[]): void {
    const text = new TextEncoder().encode(JSON.stringify(spans))
    if (text.length > REPORT_LIMIT_BYTES) {
      if (spans.length === 1) return
      const half = spans.length >> 1
      this.report(spans.slice(0, half))
      this.report(spans.slice(half))
      return
    }
    const encode = (writer: { raw(bytes: Uint8Array): void }): void => writer.raw(text)
    this.#router.collector?.tell({ operation: OPERATION.report, shard: NO_SHARD, encode })
  }

  collect(receive: (spans: readonly SpanRecord[]) => void): () => void {
    const event = (bytes: Uint8Array): void => receive(readSpans(new TextDecoder().decode(bytes)))
    const handler = { encode: () => {}, event, lost: () => {} }
    const stream = new ShardStream({ operation: OPERATION.collect, shard: NO_SHARD }, this.#router, handler)
    stream.begin()
    return () => stream.end()
  }
}
