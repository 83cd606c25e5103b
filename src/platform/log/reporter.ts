/** Sends the events of a program without a node to the cluster, so that people find them in one place. */

import { setTimeout } from 'node:timers'
import type { Millis } from '../../base/time.ts'
import type { Nodes } from '../../contract/contract.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import type { Outlet } from '../../telemetry/log/log.ts'

/** How long events are gathered before they are sent together. */
const PAUSE_MS: Millis = 200
/** How many events are sent within one pause. Further ones are only in the program's own log. */
const MOST_EVENTS = 100
const PATIENCE_MS: Millis = 2_000

export function reporter(nodes: Nodes): Outlet {
  let events: LogEvent[] = []
  return (event) => {
    if (events.length === 0) {
      setTimeout(() => {
        const report = { type: 'report', events } as const
        events = []
        // Ignore the error: if no node answers, the events are only in the program's own log.
        nodes.ask('', report, { timeout: PATIENCE_MS }).catch(() => undefined)
      }, PAUSE_MS).unref()
    }
    if (events.length < MOST_EVENTS) events.push(event)
  }
}
