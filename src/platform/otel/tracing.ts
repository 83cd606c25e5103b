/** The parts of this process by which a Troupe makes spans. */

import { AsyncLocalStorage } from 'node:async_hooks'
import type { TroupeParts } from '../../api/runtime/parts.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import type { TraceScope } from '../../telemetry/trace/scope.ts'
import type { TraceScopes } from '../../telemetry/trace/tracer.ts'
import { OpenTelemetrySdk, openTelemetry } from './otel.ts'
import type { ProgramTelemetry } from './program.ts'

export function tracingOf(program: ProgramTelemetry): NonNullable<TroupeParts['tracing']> {
  const sdk = new OpenTelemetrySdk(openTelemetry)
  const { sampler, withheld } = program.otel
  const ratioOf = ({ parentId }: SpanRecord): number | undefined => {
    if (sampler?.isParentBased !== true) return sampler?.ratio
    // Only sampled traces have spans, besides failed and slow work.
    return sampler.ratio === 0 && parentId === undefined && !sdk.isOn ? 0 : 1
  }
  const stamp = (span: SpanRecord): Pick<SpanRecord, 'instance' | 'ratio' | 'isInSdk'> => {
    const [{ instance }, ratio] = [program, ratioOf(span)]
    const known = ratio === undefined ? { instance } : { instance, ratio }
    return sdk.isOn ? { ...known, isInSdk: true } : known
  }
  const rootRatio = sampler?.isParentBased === true ? sampler.ratio : undefined
  return { service: program.service, scopes: TRACE_SCOPES, sdk, stamp, rootRatio, withheld }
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
