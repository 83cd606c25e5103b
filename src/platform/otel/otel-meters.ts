/** Passes measurements to the application's meter provider, under the names of OpenTelemetry's semantic conventions. */

import type { Attributes, Histogram, MeterProvider } from '@opentelemetry/api'
import { required } from '../../base/assert.ts'
import { BUCKET_BOUNDS } from '../../telemetry/metric/buckets.ts'
import type { MeasuredCall, MeterSink } from '../../telemetry/metric/meters.ts'
import type { OpenTelemetry } from './otel.ts'

export class OpenTelemetryMeters implements MeterSink {
  isOn = false
  readonly #api: () => OpenTelemetry | undefined
  #provider: MeterProvider | undefined
  readonly #histograms = new Map<string, Histogram>()

  constructor(api: () => OpenTelemetry | undefined) {
    this.#api = api
  }

  /** Looks for a meter provider, which may be registered at any time. Call this regularly. */
  review(): void {
    const api = this.#api()
    const provider = api?.metrics.getMeterProvider()
    if (provider === undefined || provider === this.#provider) return
    this.#provider = provider
    this.#histograms.clear()
    const meter = provider.getMeter('troupe')
    this.isOn = meter.constructor !== api?.createNoopMeter().constructor
  }

  add(call: MeasuredCall): void {
    const { name, attributes } = conventionOf(call)
    const error = call.error === undefined ? attributes : { ...attributes, 'error.type': call.error }
    this.#histogram(name).record(call.duration / 1000, error)
  }

  #histogram(name: string): Histogram {
    return this.#histograms.getOrInsertComputed(name, () => {
      // Set buckets in seconds, because the default buckets of OpenTelemetry SDKs are for milliseconds.
      const advice = { explicitBucketBoundaries: [...BUCKET_BOUNDS] }
      return required(this.#provider, 'a meter provider')
        .getMeter('troupe')
        .createHistogram(name, { unit: 's', advice })
    })
  }
}

const SETTLING: ReadonlySet<string> = new Set(['acknowledge', 'retry', 'reject', 'commit'])

function conventionOf({ kind, name, operation }: MeasuredCall): {
  readonly name: string
  readonly attributes: Attributes
} {
  if (kind === 'map') {
    const attributes = { 'db.system.name': 'troupe', 'db.collection.name': name, 'db.operation.name': operation }
    return { name: 'db.client.operation.duration', attributes }
  }
  if (kind !== 'queue' && kind !== 'topic')
    return { name: `troupe.${kind}.${operation}.duration`, attributes: { [`troupe.${kind}.name`]: name } }
  const attributes = {
    'messaging.system': 'troupe',
    'messaging.destination.name': name,
    'messaging.operation.name': operation,
  }
  if (operation === 'process') return { name: 'messaging.process.duration', attributes }
  const type = SETTLING.has(operation) ? 'settle' : 'send'
  return {
    name: 'messaging.client.operation.duration',
    attributes: { ...attributes, 'messaging.operation.type': type },
  }
}
