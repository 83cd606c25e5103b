import { expect, test } from 'vitest'
import { parseOptions } from '../../../../src/api/runtime/options.ts'
import { readOtel } from '../../../../src/platform/otel/settings.ts'

const OTLP = 'OTEL_EXPORTER_OTLP_'
const OPTION = { otlp: 'http://option.invalid' }

type Variables = Readonly<Record<string, string>>

function urlsOf(variables: Variables, options = {}, hasSdk = false): readonly string[] {
  return Object.values(readOtel(variables, options, hasSdk).exports).flatMap((collector) => collector?.url ?? [])
}

test('the headers for a collector come from the variables of OpenTelemetry, and wrong ones are named by their place', () => {
  const variables = {
    [`${OTLP}HEADERS`]: 'Authorization=Basic%20YTpi==, x-team = shop,,marker,x=a%0Amarker',
    [`${OTLP}TRACES_HEADERS`]: 'x-team=100%',
  }
  const { exports, warnings } = readOtel(variables, OPTION, false)
  expect(exports.traces?.headers).toEqual({ authorization: 'Basic YTpi==', 'x-team': '100%' })
  expect(exports.metrics?.headers).toEqual({ authorization: 'Basic YTpi==', 'x-team': 'shop' })
  expect(warnings).toEqual([3, 4].map((at) => expect.stringContaining(`header ${at} in ${OTLP}HEADERS`)))
  expect(warnings.join()).not.toContain('marker')
})

test.each<[Variables, object, readonly string[]]>([
  [{}, {}, []],
  [{ [`${OTLP}ENDPOINT`]: 'http://a/b/' }, {}, ['http://a/b/v1/traces', 'http://a/b/v1/metrics']],
  [{ [`${OTLP}ENDPOINT`]: 'http://a' }, { otlp: 'http://o' }, ['http://o/v1/traces', 'http://o/v1/metrics']],
  [{ [`${OTLP}METRICS_ENDPOINT`]: 'http://m' }, { otlp: 'http://o' }, ['http://o/v1/traces', 'http://m/']],
  [{ [`${OTLP}LOGS_ENDPOINT`]: 'http://l/x/?k=1' }, {}, ['http://l/x/?k=1']],
  [
    { OTEL_METRICS_EXPORTER: 'NONE', OTEL_LOGS_EXPORTER: 'otlp' },
    { otlp: 'http://o' },
    ['http://o/v1/traces', 'http://o/v1/logs'],
  ],
  [{ OTEL_TRACES_EXPORTER: 'none' }, { otlp: 'http://o', zipkin: 'http://z' }, ['http://o/v1/metrics']],
  [{ OTEL_TRACES_EXPORTER: 'otlp' }, {}, ['http://localhost:4318/v1/traces']],
  [{ OTEL_TRACES_EXPORTER: 'zipkin', OTEL_EXPORTER_ZIPKIN_ENDPOINT: 'http://z/spans' }, {}, ['http://z/spans']],
  [{ [`${OTLP}ENDPOINT`]: 'http://a', [`${OTLP}PROTOCOL`]: 'grpc' }, {}, []],
  [{ OTEL_SDK_DISABLED: 'True' }, OPTION, []],
])('with the variables %j and the options %j, telemetry goes to %j', (variables, options, urls) => {
  expect(urlsOf(variables, options)).toEqual(urls)
})

test('the variables of an application with its own SDK start no export, and cause no warning', () => {
  const variables = { [`${OTLP}ENDPOINT`]: 'http://a', OTEL_PROPAGATORS: 'b3', OTEL_NODE_RESOURCE_DETECTORS: 'all' }
  expect(urlsOf(variables, {}, true)).toEqual([])
  expect([{}, OPTION].flatMap((options) => readOtel(variables, options, true).warnings)).toEqual([])
})

const WRONG: Variables = {
  OTEL_SDK_DISABLED: '1',
  OTEL_RESOURCE_ATTRIBUTES: 'a=1,marker',
  OTEL_PROPAGATORS: 'b3',
  OTEL_TRACES_SAMPLER: 'sometimes_always_off',
  OTEL_TRACES_SAMPLER_ARG: '0.5',
  OTEL_TRACES_EXPORTER: 'console',
  OTEL_METRICS_EXPORTER: 'prometheus',
  OTEL_BSP_SCHEDULE_DELAY: '5s',
  OTEL_BSP_MAX_QUEUE_SIZE: '0',
  OTEL_BSP_EXPORT_TIMEOUT: '2147483648',
  OTEL_METRIC_EXPORT_INTERVAL: '-1',
  OTEL_METRICS_EXEMPLAR_FILTER: 'always_on',
  OTEL_ATTRIBUTE_COUNT_LIMIT: '1.5',
  OTEL_CONFIG_FILE: 'otel.yml',
  [`${OTLP}ENDPOINT`]: 'http://other.invalid',
  [`${OTLP}TRACES_ENDPOINT`]: 'ann:marker@collector:4318',
  [`${OTLP}PROTOCOL`]: 'grpc',
  [`${OTLP}COMPRESSION`]: 'zstd',
  [`${OTLP}INSECURE`]: 'true',
}

test.each(Object.entries(WRONG))('%s=%s changes nothing, and one warning names it', (name, value) => {
  const { warnings, ...settings } = readOtel({ [name]: value }, OPTION, false)
  expect({ ...settings, warnings: [] }).toEqual(readOtel({}, OPTION, false))
  expect(warnings).toEqual([expect.stringContaining(name)])
  expect(warnings.join()).not.toContain('marker')
})

test.each(['CERTIFICATE', 'CLIENT_CERTIFICATE', 'TRACES_CLIENT_KEY'])('%s turns http into https', (name) => {
  const settings = readOtel({ [OTLP + name]: 'file.pem' }, OPTION, false)
  expect(JSON.stringify(readOtel({}, OPTION, false))).not.toContain('https:')
  expect(JSON.stringify(settings)).toMatch(/https:[^"]+\/v1\/traces/)
})

test('empty variables count as not set', () => {
  const empty = Object.fromEntries([...Object.keys(WRONG), 'OTEL_SERVICE_NAME'].map((name) => [name, ' ']))
  expect(readOtel(empty, OPTION, false)).toEqual(readOtel({}, OPTION, false))
})

test('the variable of a signal takes precedence over the general one, unless it is wrong', () => {
  const variables = {
    [`${OTLP}PROTOCOL`]: 'http/protobuf',
    [`${OTLP}TRACES_PROTOCOL`]: 'http/json',
    [`${OTLP}COMPRESSION`]: 'gzip',
    [`${OTLP}TRACES_COMPRESSION`]: 'br',
    [`${OTLP}TIMEOUT`]: '0',
    OTEL_BSP_EXPORT_TIMEOUT: '30000',
    OTEL_ATTRIBUTE_COUNT_LIMIT: '5',
    OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT: '0',
    OTEL_BLRP_MAX_EXPORT_BATCH_SIZE: '7',
    OTEL_LOGS_EXPORTER: 'otlp',
  }
  expect(readOtel(variables, OPTION, false).exports).toMatchObject({
    traces: { isBinary: false, isCompressed: true, timeoutMs: 30_000, mostAttributes: 0 },
    logs: { isBinary: true, timeoutMs: 2 ** 31 - 1, mostAttributes: 5, batchSize: 7 },
  })
})

test('OTEL_SERVICE_NAME takes precedence over the name among the attributes, which are decoded', () => {
  const variables = { OTEL_SERVICE_NAME: 'shop', OTEL_RESOURCE_ATTRIBUTES: 'service.name=x, team = a%2Cb=c,' }
  expect(readOtel(variables, {}, false).resource).toEqual({ 'service.name': 'shop', team: 'a,b=c' })
})

test.each([
  [{}, undefined],
  [{ OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.01' }, 0.01],
  [{ OTEL_TRACES_SAMPLER: 'traceidratio' }, 1],
  [{ OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '7' }, 1],
  [{ OTEL_TRACES_SAMPLER: 'always_off' }, 0],
])('with the OpenTelemetry variables %j, the part %s of all traces is sent', (variables, ratio) => {
  expect(readOtel(variables, OPTION, false).sampler?.ratio).toBe(ratio)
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
