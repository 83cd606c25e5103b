import { expect, test } from 'vitest'
import { ValueCodec } from '../../src/base/value/codec.ts'
import { parseOtlpTraces } from '../../src/telemetry/export/otlp-binary.ts'
import { readOtlpTraces } from '../../src/telemetry/trace/otlp-reader.ts'
import { fromJson, parseAnyJson, parseJson, toJson } from '../../src/tool/server/schema/json-value.ts'
import { fuzz } from './fuzzer.ts'
import { ALL_FORMS, JSON_WORDS } from './words.ts'

const codec = new ValueCodec()

test('JSON of a request gives a coded error, or a value that can be stored and sent back', async () => {
  const parts: unknown[] = Object.values(JSON.parse(ALL_FORMS))
  const samples = [ALL_FORMS, ...parts.flat().map((part) => JSON.stringify(part))].map((text) => Buffer.from(text))
  const parse = (input: Buffer): unknown => {
    const stored = codec.encode(fromJson(parseJson(input.toString())))
    try {
      return fromJson(toJson(codec.decode(stored)))
    } catch (error) {
      throw new Error(`a stored value does not come back: ${String(error)}`)
    }
  }
  expect(await fuzz(3000, { name: 'forms', samples, words: JSON_WORDS, parse })).toEqual([])
})

test('traces give spans or a coded error, as JSON and as Protobuf', async () => {
  const attributes = [{ key: 'a', value: { arrayValue: { values: [{ intValue: '1' }] } } }]
  const times = { startTimeUnixNano: '1000', endTimeUnixNano: '2000' }
  const span = { traceId: '1'.repeat(32), spanId: '2'.repeat(16), name: 'get', ...times, attributes, events: [{}] }
  const json = JSON.stringify({ resourceSpans: [{ resource: { attributes }, scopeSpans: [{ spans: [span] }] }] })
  const binary = Buffer.from(`0a25122312210a10${'11'.repeat(16)}1208${'22'.repeat(8)}2a03676574`, 'hex')
  expect(
    await fuzz(
      1000,
      {
        name: 'traces',
        samples: [Buffer.from(json)],
        words: JSON_WORDS,
        parse: (input) => readOtlpTraces(parseAnyJson(input.toString())),
      },
      { name: 'binary traces', samples: [binary], parse: (input) => readOtlpTraces(parseOtlpTraces(input)) },
    ),
  ).toEqual([])
})
