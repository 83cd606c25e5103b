/** The health of the Troupe in the form that Terminus expects. */

import type { DiscoveryService } from '@nestjs/core'
import type { Health } from '../../api/runtime/health.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'

/** The result of a check under its key. */
export type TroupeHealthResult = Record<string, Health & { status: 'up' | 'down' }>

/** A health indicator for `HealthCheckService.check` of Terminus. `TroupeModule.forRoot` provides it. */
export class TroupeHealthIndicator {
  readonly #troupe: Pick<Troupe, 'health'>

  constructor(troupe: Pick<Troupe, 'health'>) {
    this.#troupe = troupe
  }

  /** Is up while this program can serve its calls, so not without a quorum. Use it for readiness checks. */
  isReady(key = 'troupe'): Promise<TroupeHealthResult> {
    return this.#check(key, 'isReady')
  }

  /** Is up while writes succeed in all shards and engines. */
  isWritable(key = 'troupe'): Promise<TroupeHealthResult> {
    return this.#check(key, 'isWritable')
  }

  async #check(key: string, condition: 'isReady' | 'isWritable'): Promise<TroupeHealthResult> {
    const health = await this.#troupe.health()
    return { [key]: { status: health[condition] ? 'up' : 'down', ...health } }
  }
}

/** Returns the indicator that fits the application's Terminus. Version 11 added `HealthIndicatorService`. */
export function indicatorFor(troupe: Troupe, discovery: DiscoveryService): TroupeHealthIndicator {
  const has = (provider: string): boolean =>
    discovery.getProviders().some(({ name }) => String(name).includes(provider))
  const isOld = has('HealthCheckExecutor') && !has('HealthIndicatorService')
  return isOld ? new ThrowingIndicator(troupe) : new TroupeHealthIndicator(troupe)
}

/** Terminus 10 takes each result as a success, whatever its status. */
class ThrowingIndicator extends TroupeHealthIndicator {
  override isReady(key?: string): Promise<TroupeHealthResult> {
    return super.isReady(key).then(throwIfDown)
  }

  override isWritable(key?: string): Promise<TroupeHealthResult> {
    return super.isWritable(key).then(throwIfDown)
  }
}

function throwIfDown(result: TroupeHealthResult): TroupeHealthResult {
  if (Object.values(result).every(({ status }) => status === 'up')) return result
  throw Object.assign(new Error('the Troupe is down: see `causes`'), { isHealthCheckError: true, causes: result })
}
