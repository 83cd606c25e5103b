/**
 * Answers how healthy a node is, as load balancers and supervisors ask: without a token, and under any name of the
 * node.
 */

import { messageOf } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { HttpAnswer, HttpRequest } from '../http/exchange.ts'
import { jsonAnswer } from '../http/failure.ts'
import type { HealthAnswer } from '../schema/answer/cluster.ts'
import type { Services } from '../service/services.ts'

export interface HealthPorts {
  health(): HealthAnswer
  /** Says why the application in this process is not ready; undefined if it is. Call `health` first. */
  objection?(): Promise<string | undefined>
  services(): Services
}

const TIMEOUT_MS: Millis = 2_000
/** How long an answer about readiness waits for details. */
const READY_TIMEOUT_MS: Millis = 500

/** Answers a request about the node's health; undefined for other paths. The answers contain no names of datasets. */
export async function healthAnswer(
  { path, signal }: Pick<HttpRequest, 'path' | 'signal'>,
  ports: HealthPorts,
): Promise<HttpAnswer | undefined> {
  if (path === '/live') return jsonAnswer({ state: 'live' })
  if (path !== '/ready' && path !== '/writable') return undefined
  // A shutdown waits for load balancers that have asked lately, so other requests must not count.
  const health = ports.health()
  if (path === '/ready') return health.state === 'ready' ? readyAnswer(ports, signal) : jsonAnswer(health, 503)
  if (health.state === 'starting') return jsonAnswer({ isWritable: false, reasons: [health.reason ?? 'starting'] }, 503)
  const { isWritable, reasons } = await ports.services().troupe.health({ signal, timeout: TIMEOUT_MS })
  return jsonAnswer({ isWritable, reasons }, isWritable ? 200 : 503)
}

/** Answers for a node that has loaded its data. One that is cut off from others says what it still accepts. */
async function readyAnswer(ports: HealthPorts, signal: AbortSignal): Promise<HttpAnswer> {
  try {
    const { troupe } = ports.services()
    const [{ isReady, reasons }, objection, status] = await Promise.all([
      troupe.health({ signal }),
      ports.objection?.(),
      troupe.cluster.status({ signal, timeout: READY_TIMEOUT_MS }).catch(() => undefined),
    ])
    const reason = isReady ? objection : reasons.join(' ')
    const health: HealthAnswer = reason === undefined ? { state: 'ready' } : { state: 'unavailable', reason }
    return jsonAnswer(
      { ...health, ...(status?.accepts && { accepts: status.accepts }) },
      reason === undefined ? 200 : 503,
    )
  } catch (error) {
    // This server has not connected to its node yet.
    return jsonAnswer({ state: 'starting', reason: messageOf(error) }, 503)
  }
}
