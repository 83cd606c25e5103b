import { readOtlpTraces } from '../../../telemetry/trace/otlp-reader.ts'
import { LIST_TRACES, SHOW_TRACE } from '../../operation/cluster.ts'
import { integer, textOrEmpty } from '../../operation/field.ts'
import { parseAnyJson } from '../schema/json-value.ts'
import type { Services } from '../service/services.ts'
import { routeOf } from './operation-route.ts'
import { type Routes, route } from './route.ts'
import { onTroupe } from './targets.ts'

const TRACES = { ...onTroupe('read', 'cluster'), open: ({ traces }: Services) => traces }

export const TRACE_ROUTES: Routes = {
  'GET /api/traces': routeOf(LIST_TRACES, TRACES, {
    query: {
      filter: textOrEmpty(
        'Words that a trace must have: parts of names or errors, the id, or `attribute=value` such as `messaging.message.id=…`.',
      ),
      offset: integer('How many traces to skip.', 0, 100_000, 0),
      limit: integer('The most traces to return.', 0, 1_000, 100),
    },
    answer: async ({ perform, query: { filter, offset, limit } }) => {
      const next = offset + limit
      const { items, silent } = await perform({ text: filter, limit: next + 1 })
      return { items: items.slice(offset, next), silent, ...(items.length > next && { next }) }
    },
  }),
  'GET /api/trace': routeOf(SHOW_TRACE, TRACES, { answer: ({ perform }) => perform() }),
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
