/** Wraps a driver, so that its calls become spans, and messages carry the trace in which they were sent. */

import type { Measured } from '../../telemetry/metric/call-meters.ts'
import type { NotableCall } from '../../telemetry/metric/meters.ts'
import type { SpanAttributes } from '../../telemetry/trace/attribute.ts'
import type { SpanStart, TraceScope } from '../../telemetry/trace/scope.ts'
import type { Span } from '../../telemetry/trace/span.ts'
import type { Tracer } from '../../telemetry/trace/tracer.ts'
import type { OutgoingFlow, OutgoingMessage, QueuedMessage, Sent } from '../contract.ts'
import type { Arguments, Operation } from '../operations.ts'
import type { CompleteDriver } from './complete.ts'
import { labelOf, type Method, methodOf, observed, splitLabel, titleOf, wrapDriver } from './wrap.ts'

/** An argument that carries a trace to its handlers. */
interface Carrier<Value> {
  carry(value: Value, tracer: Tracer, span: Span | undefined, scope: TraceScope | undefined): Value
  /** Returns further attributes of the span, from the arguments of the call. */
  readonly begun?: (args: readonly unknown[]) => SpanAttributes
  /** Returns further attributes of the span, from the result of the call. */
  readonly ended?: (result: unknown) => SpanAttributes
}

const CARRIERS: { readonly [Role in keyof Arguments]?: Carrier<Arguments[Role]> } = {
  message: { carry: carrying, ended: (sent) => ({ 'messaging.message.id': (sent as Sent).id }) },
  record: {
    carry: ({ key, payload, headers }, tracer, span, scope) => ({
      key,
      payload,
      headers: tracer.headers(headers, span, scope),
    }),
  },
  flow: {
    carry: (flow, tracer, span, scope) => {
      const part = <Part extends QueuedMessage>(sent: Part): Part => ({
        ...sent,
        message: carrying(sent.message, tracer, span, scope),
      })
      return { ...part(flow), children: flow.children.map(part) }
    },
    begun: ([flow]) => ({ 'messaging.batch.message_count': (flow as OutgoingFlow).children.length + 1 }),
  },
  // Each message of a schedule begins a trace of its own, which refers to the one in which the schedule was set. Outside
  // of a trace nothing is added: programs set their schedules at each start, which must change nothing.
  rule: {
    carry: (rule, tracer, span, scope) =>
      scope === undefined ? rule : { ...rule, headers: tracer.cause(rule.headers, span) },
    begun: ([, id]) => ({ 'troupe.schedule.name': id as string }),
  },
}

export function tracedDriver(driver: CompleteDriver, tracer: Tracer): CompleteDriver {
  return wrapDriver(
    driver,
    ({ label }) => label !== undefined,
    (operation, facet) => traced(operation, methodOf(operation, facet), tracer),
  )
}

/** Creates a trace for a failed or slow call after the call has ended. */
export function traceNotable(tracer: Tracer, call: NotableCall): void {
  // The span of the handler has the outcome of an acknowledgement.
  if (call.operation === 'acknowledge' || !tracer.takesNotable()) return
  tracer.begin(startOf(call, call.name), undefined, call.startedAt).end(call.error)
}

/** Most calls have no span. The returned method only forwards their arguments, for which V8 allocates nothing. */
function traced(operation: Operation, call: Method, tracer: Tracer): Method {
  const optionsAt = operation.args.indexOf('options')
  const carrierAt = operation.args.findIndex((role) => role in CARRIERS)
  const carrier: Carrier<unknown> | undefined = CARRIERS[operation.args[carrierAt] ?? 'plain']
  const begin = (args: readonly unknown[], scope: TraceScope | undefined): Span =>
    tracer.begin(startOf(splitLabel(labelOf(operation, args)), titleOf(operation, args), carrier?.begun?.(args)), scope)
  const follow = (span: Span, args: unknown[]): Promise<unknown> => {
    args[optionsAt] = { ...(args[optionsAt] as object), trace: span }
    return observed(operation, args, (given) => span.follow(call(...given) as Promise<unknown>, carrier?.ended))
  }
  if (carrier === undefined) {
    const withSpan: Method = (...args) => follow(begin(args, tracer.scope), args)
    return (...args) => (tracer.takesCall() ? withSpan : call)(...args)
  }
  const withTrace: Method = (...args) => {
    const { scope } = tracer
    const span = tracer.takesCallIn(scope) ? begin(args, scope) : undefined
    if ((span ?? scope) !== undefined && tracer.isOn)
      args[carrierAt] = carrier.carry(args[carrierAt], tracer, span, scope)
    return span === undefined ? call(...args) : follow(span, args)
  }
  return (...args) => (tracer.mayTrace ? withTrace : call)(...args)
}

function startOf({ kind, operation }: Measured, subject: string, more?: SpanAttributes): SpanStart {
  const name = subject === '' ? operation : `${operation} ${subject}`
  if (kind === 'lock') return { name, kind: 'client', attributes: { 'troupe.lock.name': subject } }
  if (kind === 'map') {
    const attributes = { 'db.system.name': 'troupe', 'db.collection.name': subject, 'db.operation.name': operation }
    return { name, kind: 'client', attributes }
  }
  const attributes = {
    'messaging.system': 'troupe',
    'messaging.operation.name': operation,
    'messaging.operation.type': 'send',
    'messaging.destination.name': subject,
    ...more,
  }
  return { name, kind: 'producer', attributes }
}

/**
 * Returns the message with the trace in its headers. Names each field, because a spread with further fields takes
 * twice as long.
 */
function carrying(message: OutgoingMessage, tracer: Tracer, span?: Span, scope?: TraceScope): OutgoingMessage {
  const { key, payload, delay, ttl, priority, deduplication } = message
  return { key, payload, headers: tracer.headers(message.headers, span, scope), delay, ttl, priority, deduplication }
}
