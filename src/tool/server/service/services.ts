/** The parts of the HTTP server that its routes use. They exist as soon as the node can answer requests. */

import { retryOutages } from '../../../api/data/waiting.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Clock, TimePorts } from '../../../base/time.ts'
import type { CallOptions, Messages } from '../../../contract/contract.ts'
import type { EngineProfile } from '../../../contract/convention/profile.ts'
import type { Histograms, LatencyQuery } from '../../../telemetry/metric/latency.ts'
import type { Points } from '../../../telemetry/metric/series.ts'
import type { TraceStore } from '../../../telemetry/trace/store.ts'
import type { HealthAnswer } from '../schema/answer/cluster.ts'
import { Histories } from '../workflow/histories.ts'
import { Audit } from './audit.ts'
import { memberAnswers } from './group-member.ts'
import { Holdings } from './holdings.ts'
import { MapNames } from './map-names.ts'
import { Overview } from './overview.ts'
import { PeerServers, type SeriesQuery, type Settling } from './peer-servers.ts'
import { Receivers } from './receivers.ts'
import { Tasks } from './tasks.ts'
import { TopicNames } from './topic-names.ts'
import { traceAnswers } from './trace-pages.ts'
import { Traces } from './traces.ts'

export interface ServerPorts extends TimePorts {
  readonly random: Random
}

export interface Services {
  readonly ports: ServerPorts
  readonly clock: Clock
  /** The cluster, as a client of this node. */
  readonly troupe: Troupe
  /** Describes the other engines of this program; undefined if it has none. */
  readonly engine?: EngineProfile | undefined
  /** Reads the clock that dates the messages of a queue. */
  readonly queueTime: Messages['time']
  /** The namespace of the client `troupe`; `''` for none. */
  readonly namespace: string
  /** Returns the same services for a token that is bound to this namespace. */
  within(namespace: string): Services
  /** The HTTP servers of the other nodes. */
  readonly nodes: PeerServers
  /** The messages and locks that clients of this HTTP server hold. */
  readonly holdings: Holdings
  readonly receivers: Receivers
  /** The long actions that this server runs. */
  readonly tasks: Tasks
  readonly topics: TopicNames
  readonly mapNames: MapNames
  readonly histories: Histories
  readonly audit: Audit
  readonly overview: Overview
  readonly traces: Traces
  /** Lists the nodes of the cluster; none on another engine. */
  readonly nodeNames: (options: CallOptions) => Promise<readonly string[]>
  /** Tells the health of this node. */
  health(): HealthAnswer
}

export interface Connected {
  /** A client of the cluster. */
  readonly troupe: Troupe
  /** Returns the same client in a namespace. */
  readonly within: (namespace: string) => Troupe
  /** The same client under the name (room) by which the HTTP servers of the nodes find each other. */
  readonly room: Troupe
  /** Whether this process only uses a cluster, and has no node. */
  readonly isClient: boolean
  /** The name of this process's node. Default: the node that answers. */
  readonly node?: string
  readonly engine?: EngineProfile | undefined
  readonly queueTime?: Messages['time']
  /** The `host:port` at which this server listens; undefined for one that an application has mounted. */
  readonly http?: string | undefined
  /** Logs an action that the engine cannot keep in the audit. */
  readonly note?: (action: string) => void
  /** The traces that this server keeps. */
  readonly store: TraceStore
  /** The metrics of this process in the last minutes. */
  readonly series: (query: SeriesQuery) => Points
  /** The durations that this process has measured. Default: none. */
  readonly latency?: (query: LatencyQuery) => Histograms
  readonly health: () => HealthAnswer
}

/** Asks the node for its name until it answers. Rejects with `CLOSED` if the client `troupe` is closed before. */
export async function openServices(ports: ServerPorts, connected: Connected): Promise<Services> {
  const { troupe, within, room, isClient, node, engine, queueTime, note, health, series, store } = connected
  const { latency = () => undefined } = connected
  const { clock, random } = ports
  const status = isClient ? undefined : await retryOutages(ports, {}, () => troupe.cluster.status())
  const self = status === undefined ? `(client ${randomId(random).toString(36)})` : (node ?? status.answeredBy ?? '')
  const holdings = new Holdings(self, ports)
  const tasks = new Tasks(self, ports)
  const settle = ({ place, ...body }: Settling): Promise<number> => holdings.settle(body, place)
  const nodes = new PeerServers(self, room, {
    series,
    latency,
    settle,
    commit: settle,
    ...memberAnswers(holdings),
    tasks: (place) => tasks.list(place),
    stopTask: ({ id, ...place }) => tasks.stop(place, id),
    ...traceAnswers(store),
  })
  nodes.join(connected.http).catch(() => undefined)
  const overview = new Overview(troupe, clock, engine)
  const nodeNames: Services['nodeNames'] = async (options) =>
    engine?.lacks.includes('nodes') === true
      ? []
      : (await troupe.cluster.status(options)).members.map(({ node }) => node)
  const traces = new Traces(store, nodes, engine?.lacks.includes('nodes') === true ? undefined : troupe)
  const known = new Map<string, Services>()
  const services: Services = {
    ports,
    clock,
    troupe,
    engine,
    queueTime,
    namespace: '',
    nodes,
    holdings,
    receivers: new Receivers(ports, () => health().state === 'stopping'),
    tasks,
    topics: new TopicNames(troupe, ports),
    mapNames: new MapNames(troupe, ports),
    histories: new Histories(ports),
    audit: new Audit(ports, engine?.lacks.includes('topics.records') === true ? undefined : troupe, note),
    overview,
    traces,
    nodeNames,
    health,
    // Keep the services of each namespace: only signed tokens name namespaces, so these are few.
    within: (namespace) =>
      known.getOrInsertComputed(namespace, () => servicesOf(services, within(namespace), namespace)),
  }
  known.set('', services)
  return services
}

function servicesOf(services: Services, troupe: Troupe, namespace: string): Services {
  return {
    ...services,
    troupe,
    namespace,
    topics: new TopicNames(troupe, services.ports),
    mapNames: new MapNames(troupe, services.ports),
    histories: new Histories(services.ports),
  }
}
