/** Makes the settlement of a message, and the messages that it sends, a part of the handler's trace. */

import type { Effect, TransactionEffect } from '../../contract/contract.ts'
import type { Span } from '../../telemetry/trace/span.ts'
import type { Tracer } from '../../telemetry/trace/tracer.ts'

/** Begins the span of a settlement, if its handler belongs to a sampled trace. */
export function settlementSpan(tracer: Tracer | undefined, queue: string): Span | undefined {
  return tracer?.part(() => ({
    name: `settle ${queue}`,
    kind: 'client',
    attributes: {
      'messaging.system': 'troupe',
      'messaging.operation.name': 'settle',
      'messaging.operation.type': 'settle',
      'messaging.destination.name': queue,
    },
  }))
}

/** Lets the messages and records among these effects carry the present trace. */
export function tracedEffects<Kind extends Effect | TransactionEffect>(
  tracer: Tracer | undefined,
  effects: readonly Kind[],
): readonly Kind[] {
  if (tracer?.isOn !== true || tracer.scope === undefined) return effects
  return effects.map((effect) => {
    if (effect.type === 'publish') return { ...effect, headers: tracer.headers(effect.headers) }
    if (effect.type !== 'send') return effect
    const { message } = effect
    return { ...effect, message: { ...message, headers: tracer.headers(message.headers) } }
  })
}
