/** Stores what an attempt reports before its end: the values for the stream, and its checkpoint. */

import { equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import { CHECKPOINT_LIMIT_BYTES, STREAM_LIMIT_BYTES, STREAM_VALUE_LIMIT_BYTES } from '../definition/limits.ts'
import type { Draft } from '../history/draft.ts'
import { callTitle, type HistoryRecord, recordOf, sizeOf } from '../history/record.ts'
import type { RunLog } from '../history/run-log.ts'
import type { RunValues } from '../history/values.ts'

/** The least time between two commits for checkpoints. */
const CHECKPOINT_MS: Millis = 1000
/** A commit takes no further value from this size on. */
const BATCH_BYTES = 256 * 1024
/** The `began` of a `wrote` whose step has values in the stream that no repeat has voided. */
const HAS_VALUES = 1

export interface OutputPorts {
  readonly parts: TimePorts & { readonly random: Random }
  readonly values: RunValues
  readonly log: Pick<RunLog, 'head' | 'history'>
  /** Commits a change. If that fails, the execution ends. */
  change(plan: (draft: Draft) => void): Promise<void>
}

export class Output {
  readonly #ports: OutputPorts
  readonly #key: string
  readonly #entries: HistoryRecord[] = []
  /** The size of the entries that are not committed. */
  #bytes = 0
  #hasValues: boolean
  #checkpoint: Uint8Array | undefined
  #checkpointAt: Millis = Number.NEGATIVE_INFINITY
  /** The number of the latest `beat`. */
  #beat = 0
  #timer: Timer | undefined
  #writing: Promise<void> | undefined

  /** @param key the key of the step's call */
  constructor(ports: OutputPorts, key: string) {
    this.#ports = ports
    this.#key = key
    this.#hasValues = ports.log.history.latest('wrote', key)?.began === HAS_VALUES
  }

  /** Tells the readers that the function of the step begins again, if it has written something. */
  repeat(): void {
    if (this.#hasValues) this.#add('retry', NO_BYTES)
  }

  write(given: unknown): void {
    const { values, log } = this.#ports
    const value = values.encode(given, `a value for the stream of ${callTitle(this.#key)}`, STREAM_VALUE_LIMIT_BYTES)
    if ((log.head?.stream?.bytes ?? 0) + this.#bytes + value.length > STREAM_LIMIT_BYTES)
      throw new TroupeError('TOO_LARGE', 'the stream of a run may have at most 64 MiB: write less, or use a topic')
    this.#add('done', value)
  }

  save(checkpoint: unknown): void {
    const { values, parts } = this.#ports
    this.#checkpoint = values.encode(checkpoint, `the checkpoint of ${callTitle(this.#key)}`, CHECKPOINT_LIMIT_BYTES)
    const at = this.#checkpointAt + CHECKPOINT_MS
    if (at <= parts.clock.now()) void this.#storeCheckpoint()
    else this.#timer ??= parts.scheduler.at(at, () => void this.#storeCheckpoint())
  }

  /** Resolves when everything is stored. */
  async flush(): Promise<void> {
    await Promise.all([this.#storeCheckpoint(), this.#writing])
  }

  async #storeCheckpoint(): Promise<void> {
    const { clock, random } = this.#ports.parts
    const value = this.#checkpoint
    if (value === undefined) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#checkpoint = undefined
    this.#checkpointAt = clock.now()
    const number = randomId(random)
    this.#beat = number
    await this.#ports.change((draft) => {
      // A repeated commit must not bring an older checkpoint back, and the same one is no progress.
      if (number !== this.#beat || equalBytes(value, draft.history.latest('beat', this.#key)?.value ?? NO_BYTES)) return
      draft.add({ type: 'beat', subject: this.#key, number, value })
    })
  }

  /** The nonce tells the call from those of the run's other histories. */
  #add(type: 'done' | 'retry', value: Uint8Array): void {
    const entry = recordOf({ type, subject: this.#key, began: this.#ports.log.head?.nonce ?? 0, value }, 0)
    this.#hasValues = type === 'done'
    this.#entries.push(entry)
    this.#bytes += sizeOf(entry)
    this.#writing ??= this.#storeEntries()
  }

  /** One batch at a time, whose note makes a repeat of its commit harmless. */
  async #storeEntries(): Promise<void> {
    while (this.#entries.length > 0) {
      let bytes = 0
      const isFull = (entry: HistoryRecord): boolean => {
        bytes += sizeOf(entry)
        return bytes >= BATCH_BYTES
      }
      const batch = this.#entries.splice(0, this.#entries.findIndex(isFull) + 1 || this.#entries.length)
      const began = batch.at(-1)?.type === 'done' ? HAS_VALUES : 0
      const note = { type: 'wrote', subject: this.#key, number: randomId(this.#ports.parts.random), began } as const
      await this.#ports.change((draft) => draft.add(note) && draft.stream(batch))
      this.#bytes -= bytes
    }
    this.#writing = undefined
  }
}
