/** Translates between Troupe's records and those of Kafka, which other programs read and write too. */

import type { OutgoingRecord, ReadRecord } from '../../contract/contract.ts'
import { bytesOfText } from '../shared/value/binary-text.ts'
import { type Mark, MarkedValues } from '../shared/value/marked-values.ts'
import type { FetchedRecord, KafkaHeader, KafkaRecord } from './protocol/record-batch.ts'

/** The header that says how to read a value. */
const MARK = 'troupe-value'
const NOTHING = new Uint8Array(0)
const MARKS: Readonly<Record<Mark, readonly KafkaHeader[]>> = {
  bytes: [{ name: MARK, value: Buffer.from('bytes') }],
  payload: [{ name: MARK, value: Buffer.from('payload') }],
  '': [],
}

export class RecordFormat {
  readonly #values: MarkedValues

  /** @param codec `'json'`: other programs can read the values */
  constructor(codec: 'troupe' | 'json') {
    this.#values = new MarkedValues(codec)
  }

  toKafka({ key, payload, headers }: OutgoingRecord): Omit<KafkaRecord, 'time'> {
    const { value, mark = '' } = payload.length === 0 ? {} : this.#values.write(payload)
    return { key: key === '' ? undefined : bytesOfText(key), value, headers: headersOf(Object.entries(headers), mark) }
  }

  /**
   * Translates a record of Kafka.
   *
   * @param topic the name that applications use
   */
  fromKafka(record: FetchedRecord, topic: string, partition: number): ReadRecord {
    const { key = '', value, headers, offset, time } = record
    const payload = value === undefined ? NOTHING : this.#values.read(value, this.#markOf(record))
    return { topic, partition, offset, time, key, payload, headers: MARK in headers ? unmarked(headers) : headers }
  }

  /** Returns a copy of a record with other headers. Its value has the same bytes, even if another program wrote it. */
  copyOf(record: FetchedRecord, headers: FetchedRecord['headers']): Omit<KafkaRecord, 'time'> {
    const { key, value, earlier = [] } = record
    const all = headersOf([...earlier, ...Object.entries(headers)], this.#markOf(record))
    return { key: key === undefined ? undefined : bytesOfText(key), value, headers: all }
  }

  #markOf({ value, headers, isForeign }: FetchedRecord): Mark {
    return value === undefined ? '' : this.#values.markOf(value, headers[MARK], isForeign === true)
  }
}

function headersOf(headers: readonly (readonly [string, string])[], mark: Mark): KafkaRecord['headers'] {
  if (headers.length === 0) return MARKS[mark]
  return [...headers.map(([name, value]) => ({ name, value: bytesOfText(value) })), ...MARKS[mark]]
}

function unmarked(headers: FetchedRecord['headers']): FetchedRecord['headers'] {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name !== MARK))
}
