/** Connects Troupe with the OpenTelemetry of the application, if it has any. */

import type { Span as ApiSpan, Tracer as ApiTracer, Context, SpanContext, TracerProvider } from '@opentelemetry/api'
import { required } from '../../base/assert.ts'
import { contextOf, flagsOf, type SpanKind, type SpanRecord, type TraceContext } from '../../telemetry/span.ts'
import { type Sdk, type SdkSpan, SharedScope, type SpanStart, type TraceScope } from '../../telemetry/trace/scope.ts'
import { warnOfVersion } from '../system/library-versions.ts'
import { requireApi } from './require-api.ts'

export type OpenTelemetry = typeof import('@opentelemetry/api')

/** The global under which the API keeps the providers of the application. It appears with the first of them. */
const PROVIDERS = Symbol.for('opentelemetry.js.api.1')

let api: OpenTelemetry | undefined
/** Loads the API once it has providers. Null after that, and undefined where modules cannot be loaded synchronously. */
let loadLater: typeof requireApi | null = requireApi

/** Loads the API of OpenTelemetry if the application has installed it, unless `openTelemetry` can do that later. */
export async function loadOpenTelemetry(): Promise<void> {
  if (requireApi !== undefined) return
  // Bundlers accept a missing package only within `try`.
  try {
    const loaded = await import('@opentelemetry/api')
    if (isSupported(loaded)) api = loaded
    else if (loadLater === undefined) loadLater = () => loaded
  } catch {
    // The application does not use OpenTelemetry.
  }
}

/** Returns the API of OpenTelemetry. May be undefined until the application registers a provider. */
export function openTelemetry(): OpenTelemetry | undefined {
  if (loadLater && PROVIDERS in globalThis) {
    const load = loadLater
    loadLater = null
    const loaded = load()
    if (loaded === undefined || isSupported(loaded)) api = loaded
    else warnOfVersion('@opentelemetry/api')
  }
  return api
}

/** Another package may have installed a version before 1.3. Troupe ignores it, and warns once it has providers. */
function isSupported(loaded: OpenTelemetry): boolean {
  return Reflect.has(loaded, 'createNoopMeter')
}

/** Whether the application has set up its own tracing by now. */
export function hasTracerProvider(api: OpenTelemetry | undefined): boolean {
  return api !== undefined && isRegistered(api.trace.getTracerProvider())
}

const KINDS: readonly SpanKind[] = ['internal', 'server', 'client', 'producer', 'consumer']
const FAILED = 2
/** The key under which a context of OpenTelemetry has the scope in which Troupe runs code. */
const SCOPE = Symbol('the trace scope of Troupe')
const NOTE: unique symbol = Symbol('what Troupe has read from this context')

/**
 * Troupe notes the scope of a context on it, so that later calls skip the lookup of its values. That is safe because a
 * context is immutable. The note names its context, so a copy of the context does not use it.
 */
interface NotedContext extends Context {
  [NOTE]?: { readonly context: Context; readonly scope: TraceScope }
}

/**
 * The context in which Troupe runs code. It becomes a context of the API only when somebody reads it, because that
 * copies all values twice, and most handlers never look.
 */
class ScopeContext implements Context {
  readonly scope: TraceScope
  readonly #api: OpenTelemetry
  readonly #outer: Context
  #whole: Context | undefined

  constructor(api: OpenTelemetry, scope: TraceScope) {
    this.scope = scope
    this.#api = api
    const active = api.context.active()
    // One handler often starts the next. A chain of their contexts would never be freed.
    this.#outer = active instanceof ScopeContext ? active.#outer : active
  }

  getValue(key: symbol): unknown {
    return this.#built().getValue(key)
  }

  setValue(key: symbol, value: unknown): Context {
    return this.#built().setValue(key, value)
  }

  deleteValue(key: symbol): Context {
    return this.#built().deleteValue(key)
  }

  #built(): Context {
    this.#whole ??= contextWith(this.#api, withBaggage(this.#api, this.#outer, this.scope), this.scope).setValue(
      SCOPE,
      this.scope,
    )
    return this.#whole
  }
}

/** Passes Troupe's spans to the application's tracer provider, which may be registered at any time. */
export class OpenTelemetrySdk implements Sdk {
  readonly #findApi: () => OpenTelemetry | undefined
  #tracer: ApiTracer | undefined
  #isOn = false
  #followsCode = false

  constructor(findApi: () => OpenTelemetry | undefined) {
    this.#findApi = findApi
  }

  /** The tracer calls the other members only once `isOn` is true. */
  get #api(): OpenTelemetry {
    return required(this.#findApi(), 'the API of OpenTelemetry')
  }

  get isOn(): boolean {
    this.#isOn ||= hasTracerProvider(this.#findApi())
    return this.#isOn
  }

  /** Without a context manager, the API ignores `with`. */
  get followsCode(): boolean {
    if (this.#followsCode) return true
    const { context } = this.#api
    const probe = context.active().setValue(SCOPE, undefined)
    this.#followsCode = context.with(probe, () => context.active() === probe)
    return this.#followsCode
  }

  current(): TraceScope | undefined {
    const active: NotedContext = this.#api.context.active()
    const note = active[NOTE]
    if (note?.context === active) return note.scope
    if (active instanceof ScopeContext) return active.scope
    const scope = this.#read(active)
    if (scope !== undefined && Object.isExtensible(active)) active[NOTE] = { context: active, scope }
    return scope
  }

  #read(context: Context): TraceScope | undefined {
    const span = this.#api.trace.getSpanContext(context)
    if (span === undefined) return undefined
    const entered = context.getValue(SCOPE) as TraceScope | undefined
    const steps = entered?.traceId === span.traceId ? entered.steps : 0
    return new SharedScope(contextOfSpan(span), steps, this.baggage(context))
  }

  /** Writes the header `baggage` with the application's propagator, which decides what may leave the process. */
  baggage(active: Context = this.#api.context.active()): string | undefined {
    const { propagation } = this.#api
    if (propagation.getBaggage(active) === undefined) return undefined
    const headers: { baggage?: unknown } = {}
    try {
      propagation.inject(active, headers)
    } catch {
      // A fault in the application's tracing must not change the effect of the traced call.
    }
    return typeof headers.baggage === 'string' ? headers.baggage : undefined
  }

  begin(start: SpanStart, parent: TraceContext | undefined, startUs: number): SdkSpan | undefined {
    const { name, kind, links = [] } = start
    const options = {
      kind: KINDS.indexOf(kind),
      attributes: start.attributes,
      startTime: startUs / 1000,
      links: links.map((link) => ({ context: { ...link, traceFlags: 1 } })),
      root: parent === undefined,
    }
    try {
      // Before a provider is registered, another copy of the API could only give a tracer that stays silent.
      this.#tracer ??= this.#api.trace.getTracer('troupe')
      const active = this.#api.context.active()
      const isActive = parent === undefined || this.#api.trace.getSpanContext(active)?.spanId === parent.spanId
      const span = this.#tracer.startSpan(name, options, isActive ? active : contextWith(this.#api, active, parent))
      return {
        context: contextOfSpan(span.spanContext()),
        end: (ended, children = []) => this.#end(span, ended, children),
      }
    } catch {
      // A fault in the application's tracing must not change the effect of the traced call.
      return undefined
    }
  }

  #end(span: ApiSpan, ended: SpanRecord, children: readonly SpanRecord[]): void {
    try {
      const { trace, context } = this.#api
      const parent = children.length === 0 ? undefined : trace.setSpan(context.active(), span)
      for (const { name, startUs, durationUs } of children)
        this.#tracer?.startSpan(name, { startTime: startUs / 1000 }, parent).end((startUs + durationUs) / 1000)
      span.setAttributes(ended.attributes)
      if (ended.hasFailed) span.setStatus({ code: FAILED })
      span.end((ended.startUs + ended.durationUs) / 1000)
    } catch {
      // A fault in the application's tracing must not change the effect of the call, which has ended already.
    }
  }

  run<Result>(scope: TraceScope, work: () => Result): Result {
    return this.#api.context.with(new ScopeContext(this.#api, scope), work)
  }
}

/** Returns a context with the baggage of a scope, and without any that belongs to other code. */
function withBaggage({ trace, propagation }: OpenTelemetry, outer: Context, { traceId, baggage }: TraceScope): Context {
  const isOwn = trace.getSpanContext(outer)?.traceId === traceId
  const without = isOwn ? outer : propagation.deleteBaggage(outer)
  return baggage === undefined ? without : propagation.extract(without, { baggage })
}

/** Returns a context in which new spans are children of `parent`. */
function contextWith({ trace, createTraceState }: OpenTelemetry, outer: Context, parent: TraceContext): Context {
  const { traceId, spanId, state } = parent
  const span: SpanContext = { traceId, spanId, traceFlags: flagsOf(parent), isRemote: true }
  if (state !== undefined) span.traceState = createTraceState(state)
  return trace.setSpanContext(outer, span)
}

/**
 * Whether the application has registered a tracer provider. Until then, the API has one of its own that creates no
 * tracers.
 */
function isRegistered(provider: TracerProvider): boolean {
  return !(provider instanceof Object && 'getDelegateTracer' in provider) || hasDelegate(provider as ProxyProvider)
}

interface ProxyProvider {
  getDelegateTracer(name: string): unknown
}

function hasDelegate(provider: ProxyProvider): boolean {
  return provider.getDelegateTracer('troupe') !== undefined
}

function contextOfSpan({ traceId, spanId, traceFlags, traceState }: SpanContext): TraceContext {
  return contextOf(traceId, spanId, traceFlags, traceState?.serialize())
}
