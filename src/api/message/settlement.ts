/**
 * Settles messages, as a part of the handler's trace. A settlement is repeated until it is answered: because of the
 * lease's token, it takes effect once.
 */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { DENIAL_MS, DenialRetry, isDenial } from '../../call/denial.ts'
import { pause } from '../../call/pause.ts'
import { isOutage, retryDelay, SHORT_PAUSES } from '../../call/retry.ts'
import type { CallOptions, Delivery, Effect, TransactionEffect } from '../../contract/contract.ts'
import type { Span } from '../../telemetry/trace/span.ts'
import type { Tracer } from '../../telemetry/trace/tracer.ts'
import { NO_OPTIONS } from '../data/call.ts'
import { asReported, encodeFailure } from './failure-record.ts'
import type { MessageParts } from './parts.ts'
import type { SlowDown } from './slow-down.ts'

/** Stands for the queue of a delivery, which does not tell it. */
const ANY_QUEUE = ''

/**
 * Repeats `settle` until it is answered or the lease is over, since an unsettled message would wait for the end of its
 * lease.
 *
 * If an earlier call without an answer has settled the message after all, the next call is refused. Then the cluster is
 * asked which of the calls took effect.
 *
 * @param isPassing says which other errors are temporary, so that the call is repeated after them, too
 */
export async function settleReliably(
  parts: MessageParts,
  delivered: Pick<Delivery, 'lost'>,
  settle: () => Promise<void>,
  isPassing: (error: unknown) => boolean = () => false,
): Promise<void> {
  // A failed statement ends the application's transaction, so only the application can repeat it.
  if (parts.driver.isWithin?.() === true) return settle()
  const doubts: TroupeError[] = []
  let denials: DenialRetry | undefined
  try {
    for (let failures = 0; ; failures++) {
      try {
        await settle()
        return
      } catch (error) {
        if (isDenial(error)) {
          denials ??= denialRetryOf(parts)
          if (!denials.shouldRetry(error)) throw error
        } else if (!isOutage(error) && !isPassing(error)) throw error
        if (isTroupeError(error, 'OUTCOME_UNKNOWN')) doubts.push(error)
      }
      await pause(parts, retryDelay(parts, failures), delivered.lost)
    }
  } catch (refusal) {
    for (const doubt of doubts) {
      const outcome = await parts.driver.outcome(String(doubt.details.operationId), {}).catch(() => 'unknown')
      if (outcome === 'committed') return
      if (outcome === 'unknown') throw doubt
    }
    throw refusal
  }
}

function denialRetryOf(parts: MessageParts): DenialRetry {
  const report = ({ code, message }: TroupeError): void => {
    const reason = `${code}: a worker may not settle a message, and tries again: ${message}`
    parts.problems.note(ANY_QUEUE, reason, parts.clock.now() + 5 * SHORT_PAUSES.longestMs)
  }
  return new DenialRetry(parts, { limitMs: DENIAL_MS, pauseMs: SHORT_PAUSES.longestMs, report }).admitted()
}

/** A conflict without a revision is not about a key, and would come again, such as a wrong number of partitions. */
export function isKeyConflict(error: unknown): boolean {
  return isTroupeError(error, 'CONFLICT') && error.details.revision !== undefined
}

/** Acknowledges a message once. Rejects if the driver throws. */
export function acknowledge(delivered: Delivery): Promise<void> {
  try {
    return delivered.acknowledge(NO_OPTIONS)
  } catch (error) {
    return Promise.reject(error)
  }
}

/** Acknowledges a message together with these effects, or does neither. */
export async function commit(delivered: Delivery, effects: readonly Effect[], options: CallOptions): Promise<void> {
  if (delivered.commit === undefined) throw noEffects()
  return delivered.commit(effects, options)
}

/**
 * Returns the call that ends a failed attempt: with the delay until the next one, or with a dead letter.
 *
 * @param hasHook whether the caller passes the error to `onFailure`
 */
export function failed(
  delivered: Delivery,
  decision: Millis | 'reject',
  error: unknown,
  hasHook = false,
): (options?: CallOptions) => Promise<void> {
  const record = hasHook ? asReported(encodeFailure(error)) : encodeFailure(error)
  return (options = {}) =>
    decision === 'reject' ? delivered.reject('rejected', record, options) : delivered.retry(decision, record, options)
}

/** The refusal of what a handler emits, writes or returns through its context. */
export function noEffects(): TroupeError {
  return new TroupeError(
    'UNSUPPORTED',
    'this driver cannot commit what a handler emits, writes or returns as a result: in the handler, send and write ' +
      "through `troupe` instead of the context; for results, use Troupe's own engine",
  )
}

/** Stores the progress of a message, encoded. */
export async function progress(delivered: Delivery, value: Uint8Array, options: CallOptions): Promise<void> {
  if (delivered.progress !== undefined) return delivered.progress(value, options)
  throw new TroupeError(
    'UNSUPPORTED',
    "this driver cannot store the progress of a message: leave out `context.progress`, or use an engine that stores it, such as Troupe's own",
  )
}

/**
 * Gives a message back to the queue for `pauseMs` without counting the attempt. Resolves with false if the driver does
 * not support this.
 */
export async function postpone(
  parts: MessageParts,
  delivered: Delivery,
  pauseMs: Millis,
  record: Uint8Array,
): Promise<boolean> {
  if (delivered.postpone === undefined) return false
  await settleReliably(parts, delivered, async () => delivered.postpone?.(pauseMs, record, {})).catch(() => undefined)
  return true
}

/** Gives a message back without counting the attempt, and holds its key or its queue. */
export async function hold(
  delivered: Delivery,
  { holdMs, scope }: SlowDown,
  error: unknown,
  options: CallOptions,
): Promise<void> {
  if (delivered.hold !== undefined) return delivered.hold(holdMs, scope, encodeFailure(error), options)
  throw new TroupeError(
    'UNSUPPORTED',
    "this driver cannot hold a key or a queue for `slowDown`: use Troupe's own engine or PostgreSQL",
  )
}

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
