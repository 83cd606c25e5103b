/** The telemetry server as a client of this process's engine, of the cluster that the process uses, or of its drivers. */

import { type MetricSource, Metrics } from '../../api/runtime/metrics.ts'
import { createTroupe } from '../../api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../api/runtime/parts.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import type { FacetDriver } from '../../contract/contract.ts'
import { profileOf } from '../../contract/convention/profile.ts'
import { combineDrivers } from '../../contract/middleware/combined.ts'
import { completeDriver } from '../../contract/middleware/complete.ts'
import { type NativeDriverOptions, nativeDriver } from '../../native/client/native.ts'
import type { Connect } from '../../native/client/route/links.ts'
import type { Credentials } from '../../platform/network/credentials.ts'
import { connectChannel } from '../../platform/network/tcp-channel.ts'
import { processUsage } from '../../platform/otel/thread-meters.ts'
import { measuresOfOthers } from '../../platform/telemetry/engine-metrics.ts'
import type { TelemetryData, ToTelemetry } from '../../platform/telemetry/message.ts'
import type { Engines } from '../../platform/telemetry/same-thread.ts'
import { type ConnectRequest, PortChannel, portEnds } from '../../platform/thread/port-channel.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import { ROOM } from '../server/service/peer-servers.ts'
import type { Connected, ServerPorts } from '../server/service/services.ts'

export interface Client
  extends Pick<Connected, 'troupe' | 'within' | 'room' | 'isClient' | 'node' | 'engine' | 'queueTime'> {
  readonly metrics: Metrics
  /** Closes the server's own connections, and none of the application's drivers. */
  close(): Promise<void>
}

/** The parts of the process that the telemetry server can read. */
interface Known extends Engines {
  readonly metrics: Pick<MetricSource, 'memories' | 'origin' | 'program'>
  /** Called with the spans of the programs that are connected to this node. */
  readonly receive?: (spans: readonly SpanRecord[]) => void
}

/**
 * Connects to the engine of this process. If the application can outlive a hanging engine, this client does so too, so
 * that `/ready` tells whether the application can serve.
 */
export function connectThrough(
  { enginePort, node, hasThread }: Extract<ToTelemetry, { readonly type: 'engine' }>,
  credentials: Credentials,
  ports: ServerPorts,
  known: Known,
): Client {
  const connect: Connect = async (address, level) => {
    if (address !== '') return (await connectChannel(address, { credentials, level })).channel
    const [near, far] = portEnds()
    enginePort.postMessage({ end: far } satisfies ConnectRequest, [far.port])
    return new PortChannel(near)
  }
  const ownNode = hasThread ? { sharesThread: () => false } : undefined
  const client = openOwn(ports, { connect, seeds: [''], direct: false, isInProcess: true, ownNode }, known)
  return { ...client, isClient: false, node }
}

export function connectTo(
  { connect: seeds, cluster = '' }: Pick<TelemetryData, 'connect' | 'cluster'>,
  credentials: Credentials,
  ports: ServerPorts,
  known: Known,
): Client {
  const connect: Connect = async (address, level) =>
    (await connectChannel(address, { credentials, cluster, level })).channel
  return openOwn(ports, { connect, seeds, direct: true }, known)
}

/** Uses the drivers of a program that has no part in Troupe's own engine. */
export function useDrivers(ports: ServerPorts, known: Known): Client {
  return shareDriver(ports, known.driver ?? combineDrivers(known.drivers ?? {}), known)
}

/** Uses a driver that the application closes. */
export function shareDriver(ports: ServerPorts, driver: FacetDriver, known: Known): Client {
  return clientOf(ports, { ...completeDriver(driver), close: async () => {} }, known)
}

function openOwn(
  ports: ServerPorts,
  links: Pick<NativeDriverOptions, 'connect' | 'seeds' | 'direct' | 'isInProcess' | 'ownNode'>,
  known: Known,
): Client {
  const own = nativeDriver({ ...ports, ...links })
  if (known.receive !== undefined) own.spans?.collect(known.receive)
  const driver = known.drivers && { ...combineDrivers(known.drivers, own), close: () => own.close() }
  return clientOf(ports, driver ?? own, known)
}

function clientOf(ports: ServerPorts, driver: FacetDriver, known: Known): Client {
  const others = measuresOfOthers(known, ports)
  const metrics = { ...known.metrics, usage: processUsage, others }
  const opened: Troupe[] = []
  const open = (more: Partial<TroupeParts>): Troupe => {
    const troupe = createTroupe({ ...ports, driver, metrics, ...more })
    opened.push(troupe)
    return troupe
  }
  return {
    troupe: open({}),
    within: (namespace) => open({ namespace }),
    room: open({ room: ROOM }),
    isClient: true,
    queueTime: async (queue, options) => driver.messages?.time?.(queue, options),
    engine: others && profileOf(driver),
    metrics: new Metrics({ ...ports, source: metrics, measures: driver.measures?.bind(driver) }),
    close: async () => {
      await Promise.all(opened.map((troupe) => troupe.close()))
    },
  }
}
