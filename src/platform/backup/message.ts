/** The messages between a node and the thread of its backups. */

import type { Millis, WallMillis } from '../../base/time.ts'
import type { BackupState, Failure } from '../../native/keeper/ports.ts'
import type { LogReport } from '../../telemetry/log/event.ts'
import type { PortEnd } from '../thread/port-channel.ts'

export type ToBackups =
  /** `orphanMs`: how long all data may be out of reach before the node gives up its cluster. Undefined for never. */
  | {
      readonly type: 'start'
      readonly node: string
      readonly isRestoring: boolean
      readonly orphanMs: Millis | undefined
    }
  /** The time of a majority of the clocks. */
  | { readonly type: 'time'; readonly time: WallMillis }
  | { readonly type: 'halt' }
  | { readonly type: 'makeLast' | 'makeEarly' }
  | { readonly type: 'stop' }

export type FromBackups =
  /** The thread has read its keys and loaded its packages, or has failed to. */
  | { readonly type: 'loaded'; readonly failure?: Failure }
  | { readonly type: 'connect'; readonly end: PortEnd }
  | { readonly type: 'state'; readonly state: BackupState }
  /** Answers one `makeLast` or `makeEarly`, in their order. */
  | { readonly type: 'madeLast'; readonly failure: Failure | undefined }
  | { readonly type: 'orphaned' }
  | { readonly type: 'marked'; readonly isOriginal: boolean }
  | { readonly type: 'event'; readonly report: LogReport }
