/** The telemetry thread as a client of this process's engine, or of the cluster that the process uses. */

import type { MessagePort } from 'node:worker_threads'
import { type MetricSource, Metrics } from '../../api/runtime/metrics.ts'
import { createTroupe } from '../../api/runtime/open-troupe.ts'
import { type NativeDriverOptions, nativeDriver } from '../../native/client/native.ts'
import type { Credentials } from '../../platform/network/credentials.ts'
import { connectChannel } from '../../platform/network/tcp-channel.ts'
import { processUsage } from '../../platform/otel/thread-meters.ts'
import type { TelemetryData } from '../../platform/telemetry/message.ts'
import { type Knock, PortChannel, portEnds } from '../../platform/thread/port-channel.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import { ROOM } from '../server/service/peer-servers.ts'
import type { Connected, ServerPorts } from '../server/service/services.ts'

export interface Client extends Pick<Connected, 'troupe' | 'within' | 'room' | 'isClient'> {
  readonly metrics: Metrics
}

/** The parts of the process that the telemetry thread can read. */
interface Known {
  readonly metrics: Pick<MetricSource, 'memories' | 'origin'>
  /** Called with the spans of the programs that are connected to this node. */
  readonly receive?: (spans: readonly SpanRecord[]) => void
}

/**
 * Connects to the engine of this process.
 *
 * @param door where the engine accepts channels
 */
export function connectThrough(door: MessagePort, ports: ServerPorts, known: Known): Client {
  const connect = async (): Promise<PortChannel> => {
    const [near, far] = portEnds()
    door.postMessage({ end: far } satisfies Knock, [far.port])
    return new PortChannel(near)
  }
  return { ...openBoth(ports, { connect, seeds: [''], direct: false, isInProcess: true }, known), isClient: false }
}

export function connectTo(
  { connect: seeds, cluster = '', meters }: Pick<TelemetryData, 'connect' | 'cluster' | 'meters'>,
  credentials: Credentials,
  ports: ServerPorts,
): Client {
  const connect = async (address: string) => (await connectChannel(address, { credentials, cluster })).channel
  const known = { metrics: { memories: meters, origin: {} } }
  return { ...openBoth(ports, { connect, seeds, direct: true }, known), isClient: true }
}

function openBoth(
  ports: ServerPorts,
  links: Pick<NativeDriverOptions, 'connect' | 'seeds' | 'direct' | 'isInProcess'>,
  { metrics, receive }: Known,
): Omit<Client, 'isClient'> {
  const driver = nativeDriver({ ...ports, ...links })
  if (receive !== undefined) driver.spans?.collect(receive)
  const parts = { ...ports, driver, metrics: { ...metrics, usage: processUsage } }
  return {
    troupe: createTroupe(parts),
    within: (namespace) => createTroupe({ ...parts, namespace }),
    room: createTroupe({ ...parts, room: ROOM }),
    metrics: new Metrics({ ...ports, source: parts.metrics, measures: driver.measures }),
  }
}
