/** Makes the calls of entities parts of the traces of their callers. */

import type { SpanStart, TraceScope } from '../../../telemetry/trace/scope.ts'
import { rpcStart } from '../../../telemetry/trace/scope.ts'
import type { Span } from '../../../telemetry/trace/span.ts'
import type { Tracer } from '../../../telemetry/trace/tracer.ts'
import type { Request } from './request.ts'

/** Wraps the error of a failed call. A handler can throw a promise, and `await` would wait for an unwrapped one. */
export interface Failure {
  readonly error: unknown
}

type Called = Pick<Request, 'handler' | 'due' | 'order'>

function startOf(kind: 'client' | 'server', entity: string, { handler, due, order }: Called): SpanStart {
  return rpcStart(kind, `${entity}/${due === undefined ? (order ?? handler) : '(timer)'}`)
}

/** Begins the span of a call; undefined if the call belongs to no sampled trace. */
export function callSpan(tracer: Tracer | undefined, entity: string, called: Called): Span | undefined {
  return tracer?.takesCall() === true ? tracer.begin(startOf('client', entity, called), tracer.scope) : undefined
}

/** Returns the trace in which the entity runs the call. */
export function traceOfCall(tracer: Tracer | undefined, span: Span | undefined): TraceScope | undefined {
  const scope = tracer?.isOn === true ? tracer.scope : undefined
  return span === undefined ? scope : { ...span.context, steps: scope?.steps ?? 0 }
}

/**
 * Runs a call as a span of its trace.
 *
 * @param work resolves with the error if the call has failed
 */
export async function traceRun(
  tracer: Tracer | undefined,
  entity: string,
  request: Request,
  work: () => Promise<Failure | undefined>,
): Promise<void> {
  const { trace } = request
  if (tracer?.isOn !== true || (trace === undefined && tracer.scope === undefined)) await work()
  // Run the call outside of the present trace: an entity handles its waiting calls in the trace of the first one, to
  // which the others do not belong.
  else if (trace === undefined) await tracer.detached(work)
  else if (!trace.isSampled) await tracer.run(trace, work)
  else {
    const span = tracer.begin(startOf('server', entity, request), trace)
    const failure = await tracer.run({ ...span.context, steps: trace.steps }, work)
    span.end(failure?.error)
  }
}
