/** The log of this process: its events go to the application's logger, or to stderr. */

import { Console } from 'node:console'
import { setTimeout } from 'node:timers'
import type { LogFormat } from '../../api/runtime/option-table.ts'
import type { Settings } from '../../api/runtime/options.ts'
import type { Millis } from '../../base/time.ts'
import type { Nodes } from '../../contract/contract.ts'
import type { CollectorOptions } from '../../telemetry/export/settings.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import { LogLevels } from '../../telemetry/log/levels.ts'
import { Log, type LogSink } from '../../telemetry/log/log.ts'
import { logFields, logTo } from '../../telemetry/log/logger.ts'
import { ProgramTelemetry } from '../otel/program.ts'
import { RealClock } from '../system/clock.ts'
import { COMMAND } from '../system/command.ts'

/** Creates the log for a thread of this process. */
export function threadLog({ logLevel, logErrors }: Pick<LogSettings, 'logLevel' | 'logErrors'>, show: LogSink): Log {
  const clock = new RealClock()
  const levels = new LogLevels(logLevel)
  return new Log({ wallTime: () => clock.wallTime(), levels, showsErrors: logErrors === 'shown' }, show)
}

type LogSettings = Pick<Settings, 'logger' | 'logLevel' | 'logFormat' | 'logErrors'>

export class ProcessLog extends Log {
  readonly hasLogger: boolean
  /** How events are printed on stderr. */
  readonly format: LogFormat
  /** The program whose events these are. */
  readonly program: ProgramTelemetry

  constructor(settings: LogSettings & CollectorOptions) {
    const { logger, logLevel, logFormat, logErrors } = settings
    const clock = new RealClock()
    const print = logFormat === 'json' ? printJson : printText
    super(
      { wallTime: () => clock.wallTime(), levels: new LogLevels(logLevel), showsErrors: logErrors === 'shown' },
      logger === undefined ? print : (event) => logTo(logger, event, print),
    )
    this.hasLogger = logger !== undefined
    this.format = logFormat
    this.program = new ProgramTelemetry(settings, this)
    for (const message of this.program.otel.warnings)
      this.add({ level: 'warn', module: 'otel', code: 'VARIABLE_IGNORED', message })
  }

  override pass(event: LogEvent): void {
    // A node of the command `troupe` runs no application, so the name of the node says all.
    super.pass(COMMAND.isRunning && !COMMAND.isClient ? event : { ...event, program: this.program.name })
  }
}

/** Prints a warning or an error as a warning of Node, and any other event as a plain line. */
function printText({ level, message, code }: LogEvent): void {
  if (level === 'warn' || level === 'error') process.emitWarning(message, { type: 'TroupeWarning', code })
  else printLine(`troupe: [${code}] ${message}`)
}

/** Unlike a plain write, a console does not end the process if the reader of stderr has gone. */
function printLine(line: string): void {
  new Console(process.stderr).log(line)
}

function printJson(event: LogEvent): void {
  printLine(jsonLine(event))
}

export function jsonLine(event: LogEvent): string {
  const { time, level, message } = event
  return JSON.stringify({ time: new Date(time).toISOString(), level, message, ...logFields(event) })
}

/** How long events are gathered before they are sent together. */
const PAUSE_MS: Millis = 200
/** How many events are sent within one pause. Further ones are only in the program's own log. */
const MOST_EVENTS = 100
const TIMEOUT_MS: Millis = 2_000

/** Sends the events of a program without a node to the cluster, so that people find them in one place. */
export function reporter(nodes: Nodes, { limits }: Log): LogSink {
  let events: LogEvent[] = []
  let dropped = 0
  return (event) => {
    if (events.length === 0) {
      setTimeout(() => {
        const report = { type: 'report', events } as const
        events = []
        if (dropped > 0) limits.reached('events', '', dropped)
        dropped = 0
        // Ignore the error: if no node answers, the events are only in the program's own log.
        nodes.ask('', report, { timeout: TIMEOUT_MS }).catch(() => undefined)
      }, PAUSE_MS).unref()
    }
    if (events.length < MOST_EVENTS) events.push(event)
    else dropped++
  }
}
