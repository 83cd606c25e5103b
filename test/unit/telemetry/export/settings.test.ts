import { expect, test } from 'vitest'
import { parseOptions } from '../../../../src/api/runtime/options.ts'
import { otlpHeaders } from '../../../../src/telemetry/export/headers.ts'
import { sampleRatio } from '../../../../src/telemetry/trace/sample.ts'

test('the headers for a collector come from the variables of OpenTelemetry', () => {
  const variables = {
    OTEL_EXPORTER_OTLP_HEADERS: 'Authorization=Basic%20YTpi==, x-team = shop,,broken,=x',
    OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'x-team=100%',
  }
  expect(otlpHeaders(variables, 'TRACES')).toEqual({ authorization: 'Basic YTpi==', 'x-team': '100%' })
  expect(otlpHeaders(variables, 'METRICS')).toEqual({ authorization: 'Basic YTpi==', 'x-team': 'shop' })
  expect(otlpHeaders({}, 'TRACES')).toEqual({})
})

test.each([
  [{}, 1],
  [{ OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.01' }, 0.01],
  [{ OTEL_TRACES_SAMPLER: 'traceidratio' }, 1],
  [{ OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '7' }, 1],
  [{ OTEL_TRACES_SAMPLER_ARG: '0.5' }, 1],
  [{ OTEL_TRACES_SAMPLER: 'always_off' }, 0],
])('with the OpenTelemetry variables %j, the part %d of all traces is sent', (variables, ratio) => {
  expect(sampleRatio(variables)).toBe(ratio)
})

test.each([
  ['http://localhost:4318', 'http://localhost:4318'],
  ['http://localhost:4318/v1/traces', 'http://localhost:4318'],
  ['https://example.org/otlp/', 'https://example.org/otlp'],
])('the collector %s has its routes below %s', (given, base) => {
  expect(parseOptions({ otlp: given }).otlp).toBe(base)
})

test.each([
  ['localhost:4318', "must be a URL such as http://localhost:4318, got 'localhost:4318'"],
  ['grpc://localhost:4317', 'must be a URL such as'],
  ['http://ann:marker@localhost', 'OTEL_EXPORTER_OTLP_HEADERS'],
  ['http://localhost?key=marker', 'OTEL_EXPORTER_OTLP_HEADERS'],
])('the collector %s is refused, and no error shows a secret', (given, text) => {
  expect(() => parseOptions({ otlp: given })).toThrow(text)
  expect(() => parseOptions({ otlp: given })).not.toThrow('marker')
})
