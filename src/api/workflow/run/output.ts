/** Stores what an attempt reports before its end: the values for the stream, and its checkpoint. */

import { equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import { CHECKPOINT_LIMIT_BYTES, STREAM_LIMIT_BYTES, STREAM_VALUE_LIMIT_BYTES } from '../definition/limits.ts'
import { entrySize } from '../history/codec.ts'
import type { Draft } from '../history/draft.ts'
import { callTitle, type NewRecord, type StreamEntry } from '../history/record.ts'
import type { RunLog } from '../history/run-log.ts'
import type { RunValues } from '../history/values.ts'

/** The least time between two commits for checkpoints alone. */
const CHECKPOINT_MS: Millis = 1000
/** A commit takes no further value from this size on. */
const BATCH_BYTES = 256 * 1024

export interface OutputPorts {
  readonly parts: TimePorts & { readonly random: Random }
  readonly values: RunValues
  readonly log: RunLog
  /** Commits a change, and reads the stream of the run. If either fails, the execution ends. */
  change(plan: (draft: Draft) => void): Promise<void>
  readStream(): Promise<readonly StreamEntry[]>
}

export class Output {
  readonly #ports: OutputPorts
  readonly #call: string
  /** The entries that are not committed, and their size. */
  #entries: StreamEntry[] = []
  #bytes = 0
  /** How many values the step has in the stream since its last repeat: committed, and with `#entries`. */
  #stored: number
  #written: number
  /** How many of them stay, while the function has begun again and has not reported anything. */
  #kept: number | undefined
  #checkpoint: Pick<NewRecord<'beat'>, 'checkpoint' | 'written'> | undefined
  #checkpointAt: Millis = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined
  #writing: Promise<void> | undefined

  /** @param call the key of the step's call */
  constructor(ports: OutputPorts, call: string) {
    this.#ports = ports
    this.#call = call
    this.#stored = this.#written = ports.log.history.latest('wrote', call)?.written ?? 0
  }

  /** Called when the function begins again. */
  repeat(): void {
    this.#kept = 0
  }

  /** Called when the function reads its checkpoint. It does not write the values before that again. */
  resume(written: number): void {
    if (this.#kept !== undefined) this.#kept = written
  }

  write(given: unknown): void {
    const { values, log } = this.#ports
    const value = values.encode(given, `a value for the stream of ${callTitle(this.#call)}`, STREAM_VALUE_LIMIT_BYTES)
    if ((log.head?.stream?.bytes ?? 0) + this.#bytes + value.length > STREAM_LIMIT_BYTES)
      throw new TroupeError('TOO_LARGE', 'the stream of a run may have at most 64 MiB: write less, or use a topic')
    this.#tellRepeat()
    this.#entries.push(this.#entryOf('value', value))
    this.#written++
    this.#writing ??= this.#store()
  }

  save(given: unknown): void {
    const { values, parts } = this.#ports
    const checkpoint = values.encode(given, `the checkpoint of ${callTitle(this.#call)}`, CHECKPOINT_LIMIT_BYTES)
    this.#tellRepeat()
    this.#checkpoint = { checkpoint, written: this.#written }
    const at = this.#checkpointAt + CHECKPOINT_MS
    if (at <= parts.clock.now()) void this.flush()
    else this.#timer ??= parts.scheduler.at(at, () => void this.flush())
  }

  /** Resolves when everything is stored. */
  async flush(): Promise<void> {
    this.#tellRepeat()
    if (this.#checkpoint !== undefined) this.#checkpointAt = Number.NEGATIVE_INFINITY
    if (this.#checkpoint !== undefined) this.#writing ??= this.#store()
    await this.#writing
  }

  /** Readers discard all values at a repeat. So it copies those that stay, unless these are all. */
  #tellRepeat(): void {
    const kept = this.#kept
    this.#kept = undefined
    if (kept === undefined || kept === this.#written) return
    this.#written = kept
    this.#entries.push(this.#entryOf('repeat', NO_BYTES))
    this.#writing = this.#copy(kept).then(() => this.#store())
  }

  /** A copy may have ended halfway, so each repeat only begins to overwrite the earlier values. */
  async #copy(count: number): Promise<void> {
    const values: Uint8Array[] = []
    let at = 0
    for (const { type, call, nonce, value } of count === 0 ? [] : await this.#ports.readStream()) {
      if (call !== this.#call || nonce !== this.#ports.log.head?.nonce) continue
      if (type === 'repeat') at = 0
      else values[at++] = value
    }
    const copies = values.slice(0, count).map((value) => this.#entryOf('value', value))
    this.#entries = this.#entries.slice(0, 1).concat(copies, this.#entries.slice(1))
  }

  #entryOf(type: StreamEntry['type'], value: Uint8Array): StreamEntry {
    const entry = { type, call: this.#call, nonce: this.#ports.log.head?.nonce ?? 0, value }
    this.#bytes += entrySize(entry)
    return entry
  }

  /** One commit at a time, whose notes make its repeat harmless. A checkpoint never precedes its values. */
  async #store(): Promise<void> {
    const [call, { clock, random }] = [this.#call, this.#ports.parts]
    do {
      let bytes = 0
      const isFull = (entry: StreamEntry): boolean => {
        bytes += entrySize(entry)
        return bytes >= BATCH_BYTES
      }
      const batch = this.#entries.splice(0, this.#entries.findIndex(isFull) + 1 || this.#entries.length)
      for (const { type } of batch) this.#stored = type === 'value' ? this.#stored + 1 : 0
      const beat = this.#entries.length === 0 ? this.#checkpoint : undefined
      const [id, written] = [randomId(random), this.#stored]
      if (beat !== undefined) {
        this.#timer?.cancel()
        ;[this.#timer, this.#checkpoint, this.#checkpointAt] = [undefined, undefined, clock.now()]
      }
      await this.#ports.change((draft) => {
        if (batch.length > 0 && draft.add({ type: 'wrote', call, id, written })) draft.stream(batch)
        const former = draft.history.latest('beat', call)
        // The same checkpoint is no progress.
        const isSame =
          former?.written === beat?.written && equalBytes(former?.checkpoint ?? NO_BYTES, beat?.checkpoint ?? NO_BYTES)
        if (beat !== undefined && !isSame) draft.add({ type: 'beat', call, id, ...beat })
      })
      this.#bytes -= bytes
    } while (
      this.#entries.length > 0 ||
      (this.#checkpoint !== undefined && this.#checkpointAt === Number.NEGATIVE_INFINITY)
    )
    this.#writing = undefined
  }
}
