import { afterEach, expect, test, vi } from 'vitest'
import { SeededRandom } from '../../../../src/base/random.ts'
import { ProgramTelemetry } from '../../../../src/platform/otel/program.ts'
import { tracingOf } from '../../../../src/platform/otel/tracing.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { TraceStore } from '../../../../src/telemetry/trace/store.ts'
import { traceWork } from '../../../../src/telemetry/trace/traced-work.ts'
import { Tracer } from '../../../../src/telemetry/trace/tracer.ts'
import { VirtualTime } from '../../native/client/world.ts'

afterEach(() => vi.unstubAllEnvs())

const REQUEST = { traceparent: `00-${'0'.repeat(31)}1-${'2'.repeat(16)}-03`, baggage: 'k=v' }

function programWith(
  variables: Readonly<Record<string, string>>,
  log = new Log({ wallTime: () => 0 }),
): ProgramTelemetry {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value)
  return new ProgramTelemetry({}, log)
}

/** Returns the tracer of a client, and the spans that its node exports. */
function tracing(variables: Readonly<Record<string, string>>): { tracer: Tracer; exported: SpanRecord[] } {
  const [time, store] = [new VirtualTime(), new TraceStore()]
  const exported: SpanRecord[] = []
  const exporter = { isWanted: true, report: (spans: readonly SpanRecord[]) => void exported.push(...store.add(spans)) }
  const ports = { clock: time, scheduler: time, random: new SeededRandom(1), exporter }
  return { tracer: new Tracer({ ...ports, ...tracingOf(programWith(variables)) }), exported }
}

test.each([
  ['always_on', ['own', 'request', 'failure']],
  ['always_off', []],
  ['traceidratio', ['failure']],
  ['parentbased_always_off', ['request']],
  ['parentbased_traceidratio', ['request', 'failure']],
])('with the sampler %s in a client, its node exports the spans %j', async (name, names) => {
  const { tracer, exported } = tracing({ OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: '0.0000001' })
  await traceWork(tracer, 'own', () => 1, undefined)
  await traceWork(tracer, 'request', () => 1, REQUEST)
  await expect(traceWork(tracer, 'failure', () => Promise.reject(new Error('no')), undefined)).rejects.toThrow('no')
  tracer.flush()
  expect(exported.map((span) => span.name)).toEqual(names)
})

test.each([
  ['', { traceparent: expect.stringMatching(/^00-0{31}1-.*-03$/), baggage: 'k=v' }],
  ['tracecontext', { traceparent: expect.stringMatching(/^00-0{31}1-.*-03$/) }],
  ['none', {}],
])("with the propagators '%s', a message gets the headers %j of its request", async (names, headers) => {
  const { tracer } = tracing({ OTEL_PROPAGATORS: names })
  expect(await traceWork(tracer, 'request', () => tracer.headers({}), REQUEST)).toEqual(headers)
})

test('a program is named by its service and its node, or else its process', () => {
  const log = new Log({ wallTime: () => 0 })
  const [one, other] = [programWith({ OTEL_SERVICE_NAME: 'shop' }, log), programWith({})]
  expect(one.name).toMatch(new RegExp(`^shop@.+:${process.pid}`))
  expect(one.name).not.toBe(other.name)
  log.node = 'n1'
  expect(one.name).toBe('shop@n1')
  expect(programWith({ OTEL_RESOURCE_ATTRIBUTES: 'service.instance.id=pod-7' }, log).name).toBe('shop@pod-7')
})
