/** The parts of this process by which a Troupe makes spans. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { basename, extname } from 'node:path'
import type { TraceScope } from '../../telemetry/trace/scope.ts'
import type { TracerPorts, TraceScopes } from '../../telemetry/trace/tracer.ts'
import { OpenTelemetrySdk, openTelemetry } from './otel.ts'

export function tracingOf(environment: NodeJS.ProcessEnv): Pick<TracerPorts, 'service' | 'scopes' | 'sdk'> {
  const api = openTelemetry()
  const [, entry = 'node'] = process.argv
  const service = environment.OTEL_SERVICE_NAME ?? basename(entry, extname(entry))
  return { service, scopes: TRACE_SCOPES, sdk: api && new OpenTelemetrySdk(api) }
}

/**
 * Follows the code of traced handlers through their promises.
 *
 * Before Node 24, an `AsyncLocalStorage` that is in use makes every promise of the process slower. So this class uses
 * one only while traced code runs.
 */
class AsyncTraceScopes implements TraceScopes {
  readonly #storage = new AsyncLocalStorage<TraceScope>()
  #running = 0
  readonly #end = (): void => this.#ended()

  current(): TraceScope | undefined {
    return this.#running === 0 ? undefined : this.#storage.getStore()
  }

  run<Result>(scope: TraceScope, work: () => Result): Result {
    this.#running++
    let result: Result
    try {
      result = this.#storage.run(scope, work)
    } catch (error) {
      this.#ended()
      throw error
    }
    if (result instanceof Promise) result.then(this.#end, this.#end)
    else this.#ended()
    return result
  }

  #ended(): void {
    this.#running--
    if (this.#running === 0) this.#storage.disable()
  }
}

/** The trace scopes that all Troupes of the process share. */
export const TRACE_SCOPES: TraceScopes = new AsyncTraceScopes()
