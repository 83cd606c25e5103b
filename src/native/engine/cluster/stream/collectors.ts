/** Passes the spans that programs report to the streams that collect them. */

import { REPLY, type Request } from '../../../format/wire/request.ts'
import { REPORT_LIMIT_BYTES } from '../../../format/wire/trace.ts'
import type { Source } from './source.ts'

export class Collectors {
  readonly #streams = new Map<Source, number>()
  readonly #changed: () => void

  /** @param changed called when the first collector comes, and when the last one leaves */
  constructor(changed: () => void) {
    this.#changed = changed
  }

  /** Whether somebody collects spans, so that programs should make them. */
  get isWaiting(): boolean {
    return this.#streams.size > 0
  }

  /** Opens the stream by which a client collects the spans that programs report. Each client has one such stream at most. */
  open(source: Source, { id }: Request): void {
    const isFirst = !this.isWaiting
    this.#streams.set(source, id)
    source.open(id, {
      credit: () => {},
      resume: () => {},
      close: () => {
        this.#streams.delete(source)
        if (!this.isWaiting) this.#changed()
      },
    })
    if (isFirst) this.#changed()
  }

  /**
   * Passes spans on to the collectors. Leaves out a collector that is slow, because spans must never delay the work
   * that they describe.
   */
  report({ bytes }: Request): void {
    if (bytes.length > REPORT_LIMIT_BYTES) return
    for (const [source, id] of this.#streams) if (!source.isCongested) source.reply(id, REPLY.event, bytes)
  }
}
