import { badArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { readOtlpTraces } from '../../../telemetry/trace/otlp-reader.ts'
import { LIST_TRACES } from '../../operation/cluster.ts'
import { integer, text, textOrEmpty } from '../../operation/field.ts'
import { parseAnyJson } from '../schema/json-value.ts'
import type { Services } from '../service/services.ts'
import { routeOf } from './operation-route.ts'
import { type Routes, route } from './route.ts'

const READ = { right: 'read', kind: 'cluster' } as const
const TRACES = { access: READ, query: {}, open: ({ traces }: Services) => traces }
const TRACE_ID = /^[0-9a-f]{32}$/

export const TRACE_ROUTES: Routes = {
  'GET /api/traces': routeOf(LIST_TRACES, TRACES, {
    query: {
      filter: textOrEmpty(
        'Words that a trace must have: parts of names or errors, the id, or `attribute=value` such as `messaging.message.id=…`.',
      ),
      limit: integer('The most traces to return.', 0, 1_000, 100),
    },
    answer: ({ perform, query: { filter, limit } }) => perform({ text: filter, limit }),
  }),
  'GET /api/trace': route({
    summary: 'Show all spans of a trace.',
    access: READ,
    query: { id: text('The id of the trace: 32 hexadecimal digits.') },
    answer: async ({ traces }, { query, options }) => {
      const id = query.id.toLowerCase()
      if (!TRACE_ID.test(id)) throw badArgument('id', '32 hexadecimal digits', query.id)
      const trace = await traces.find(id, options)
      if (trace.spans.length > 0) return trace
      throw new TroupeError(
        'NOT_FOUND',
        `no node that answers has the trace ${id}: it is too old, or was not sampled. To see a new one, run the work again inside \`troupe.trace\``,
      )
    },
  }),
  'POST /v1/traces': route({
    summary: 'Take spans of the application by OTLP/HTTP with JSON, to show them among those of Troupe.',
    access: { right: 'write', kind: 'cluster' },
    isAction: false,
    query: {},
    // OTLP, OpenTelemetry's protocol, allows large numbers without quotes.
    parse: parseAnyJson,
    body: (body) => body,
    answer: ({ traces }, { body }) => {
      const { spans, rejected } = readOtlpTraces(body)
      traces.add(spans)
      if (rejected === 0) return {}
      return {
        partialSuccess: { rejectedSpans: String(rejected), errorMessage: 'some spans have no valid id or time' },
      }
    },
  }),
}
