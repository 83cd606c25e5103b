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

const SCOPES = new AsyncLocalStorage<TraceScope>()

/** Follows the code of traced handlers through their promises. All Troupes of the process share it. */
export const TRACE_SCOPES: TraceScopes = {
  current: () => SCOPES.getStore(),
  run: (scope, work) => SCOPES.run(scope, work),
}
