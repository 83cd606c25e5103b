/** Makes the handlers of actors parts of the traces of their callers. */

import { rpcStart } from '../../../telemetry/trace/scope.ts'
import type { Tracer } from '../../../telemetry/trace/tracer.ts'
import type { LetterTrace } from '../process/letter.ts'

/** A shorter wait in a mailbox gets no span. */
const LEAST_WAIT_MS = 1

/** Runs a handler of an actor in the trace of its letter. If the trace is recorded, the wait and the run are spans. */
export function traceHandler(tracer: Tracer, { scope, at }: LetterTrace, method: string, work: () => unknown): unknown {
  if (!tracer.mayGrow(scope)) return tracer.run(scope, work)
  const waitMs = tracer.now - at
  if (waitMs >= LEAST_WAIT_MS) tracer.waited(scope, 'troupe.mailbox', tracer.wallTime - waitMs)
  const span = tracer.begin(rpcStart('server', method), scope)
  return span.follow(tracer.run({ ...span.context, steps: scope.steps }, async () => work()))
}
