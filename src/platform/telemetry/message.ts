/** The messages between the telemetry thread and the threads of the application and the engine. */

import type { MessagePort } from 'node:worker_threads'
import type { Settings } from '../../api/runtime/options.ts'
import type { ErrorCode } from '../../base/error.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import type { CredentialSettings } from '../network/credentials.ts'
import type { OtelSettings } from '../otel/settings.ts'

/** The data with which the telemetry thread starts. */
export interface TelemetryData
  extends Pick<Settings, 'http' | 'httpHosts' | 'cluster' | 'hasEngine' | 'memory'>,
    CredentialSettings {
  readonly otel: OtelSettings
  /** The name of the program. The name of its node replaces the instance as soon as it is known. */
  readonly program: { readonly service: string; readonly instance: string }
  /** The nodes of a client's cluster; empty if this process has an engine. */
  readonly connect: readonly string[]
  /** The key that signs the tokens of the HTTP API. */
  readonly key: Uint8Array
  /** The memory in which the application's thread counts; empty if there is none. */
  readonly meters: readonly SharedArrayBuffer[]
  /** How much of its log the engine has read and executed; see `EngineSettings`. */
  readonly loaded: Float64Array
  /** See `bodyBytes`. */
  readonly bodyBytes: Int32Array
}

/** Says why this process serves no more requests. */
export interface Ending {
  readonly state: 'stopping' | 'failed'
  readonly reason: string
}

export type ToTelemetry =
  /** Says that the engine of this process is ready, and accepts channels through this port. */
  | {
      readonly type: 'engine'
      readonly enginePort: MessagePort
      readonly node: string
      /** Whether the engine has a thread of its own, so that the application goes on while it hangs. */
      readonly hasThread: boolean
      /** The memory in which the engine's thread counts. */
      readonly meters: SharedArrayBuffer
    }
  | { readonly type: 'health'; readonly health: Ending }
  /** Answers `probed` with the reason why the application is not ready; undefined if it is. */
  | { readonly type: 'objection'; readonly reason: string | undefined }
  | SpansMessage
  | { readonly type: 'event'; readonly event: LogEvent }
  | { readonly type: 'close' }

/** Brings the spans that this program has finished, and how many it had to drop before. */
export interface SpansMessage {
  readonly type: 'spans'
  readonly spans: readonly SpanRecord[]
  readonly dropped: number
}

export type FromTelemetry =
  /** Says at which port the HTTP server listens, or that it could not listen. Brings a token with all rights. */
  | { readonly type: 'opened'; readonly port: number | undefined; readonly ownerToken: string }
  /** Says how many spans the thread has received. */
  | { readonly type: 'received'; readonly spans: number }
  /** Says that somebody asks whether this process is ready, such as a load balancer. */
  | { readonly type: 'probed' }
  /** Says that a limit has refused a request. */
  | { readonly type: 'refused'; readonly code: ErrorCode; readonly message: string }
  | Warning

export interface Warning {
  readonly type: 'warning'
  readonly module: 'http' | 'traces' | 'metrics' | 'log' | 'queue'
  readonly message: string
  readonly code: string
}
