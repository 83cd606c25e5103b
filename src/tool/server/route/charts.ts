/** Routes for charts of the metrics that the HTTP servers have recorded. */

import { invalidArgument, unknownName } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { LATENCIES, LONGEST_LATENCY_MINUTES, quantilesOf } from '../../../telemetry/metric/latency.ts'
import { LONGEST_MINUTES, sumPoints } from '../../../telemetry/metric/series.ts'
import { notFound } from '../../operation/dataset.ts'
import { choice, integer, optionalText, required, texts } from '../../operation/field.ts'
import type { FromAll } from '../service/peer-servers.ts'
import type { Services } from '../service/services.ts'
import { type Routes, route } from './route.ts'

const READ = { right: 'read', kind: 'cluster' } as const
const NODE = optionalText('Only the process of this node.')

export const CHART_ROUTES: Routes = {
  'GET /api/series': route({
    summary: 'Chart counters and gauges of `/metrics` over the last minutes, added up over all nodes.',
    access: READ,
    query: {
      names: required(
        texts('A series, such as `troupe_queue_sent_total{queue="mails"}`. A counter comes as its rate per second.'),
      ),
      minutes: integer('How far back the points go.', 1, LONGEST_MINUTES, LONGEST_MINUTES),
      node: NODE,
    },
    answer: async (services, { query: { node, ...query }, options }) => {
      const { nodes, engine } = services
      const expected = await expectedNodes(services, node, options)
      // Each server measures the whole of another engine, so a sum would count its messages several times.
      if (engine?.lacks.includes('nodes') === true)
        return { ...(await nodes.askNode(nodes.self, 'series', query)), silent: [] }
      const found = await nodes.ask('series', query, expected)
      return { ...sumPoints(answersOf(found, node)), silent: found.silent }
    },
  }),
  'GET /api/latency': route({
    summary: 'Chart the quantiles of a duration, over all processes that serve this API.',
    access: READ,
    query: {
      of: choice(
        'The duration: of a commit at the leader, of a write to disk, of the delay in an event loop, of calls, or of handlers.',
        ...LATENCIES,
      ),
      subject: optionalText('Only the calls or handlers of one thing, such as `queue:mails` or `map:users`.'),
      minutes: integer('How far back the points go.', 1, LONGEST_LATENCY_MINUTES, 15),
      node: NODE,
    },
    answer: async (services, { query: { node, ...query }, options }) => {
      if (query.subject !== undefined && query.of !== 'calls' && query.of !== 'handlers')
        throw invalidArgument(`\`subject\` needs of=calls or of=handlers, got of=${query.of}`)
      const found = await services.nodes.ask('latency', query, await expectedNodes(services, node, options))
      const all = answersOf(found, node)
      const isMeasured = all.some((histograms) => histograms !== undefined)
      return { ...quantilesOf(all, query.minutes, services.clock.wallTime()), isMeasured, silent: found.silent }
    },
  }),
}

/** Returns the nodes whose answers a chart needs. */
async function expectedNodes(
  { nodeNames }: Services,
  wanted: string | undefined,
  options: CallOptions,
): Promise<readonly string[]> {
  const all = await nodeNames(options)
  if (wanted === undefined) return all
  if (all.includes(wanted)) return [wanted]
  throw notFound(unknownName('the cluster has no node', wanted, all))
}

function answersOf<Answer>({ answers }: FromAll<Answer>, wanted: string | undefined): readonly Answer[] {
  return [...answers].flatMap(([node, answer]) => (node === (wanted ?? node) ? [answer] : []))
}
