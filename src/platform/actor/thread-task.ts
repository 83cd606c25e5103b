/** The data with which the thread of an isolated actor starts. */

import type { ThreadTask } from '../../api/actor/thread/isolated-process.ts'
import type { LevelTable } from '../../telemetry/log/levels.ts'
import type { PortEnd } from '../thread/port-channel.ts'

export interface ThreadData extends ThreadTask {
  readonly end: PortEnd
  readonly logLevel: LevelTable
  readonly logErrors: 'hidden' | 'shown'
}

/** The module that this thread imports right now, because its actor is defined there. */
export const importing: { module: string | undefined } = { module: undefined }
