/** Creates the program of a Troupe: the place where its actors run. */

import { Log } from '../../telemetry/log/log.ts'
import { plainBlueprint } from './process/plain.ts'
import { type ProcessContext, Program, type ProgramObserver, type ProgramPorts } from './process/program.ts'
import { ActorReports } from './reports.ts'
import { IsolatedProcess, type StartThread } from './thread/isolated-process.ts'

export interface ActorPorts
  extends Pick<ProgramPorts, 'name' | 'clock' | 'scheduler' | 'random' | 'tracer' | 'handlers' | 'isWithin'> {
  readonly log?: Log | undefined
  /** Receives the events of the program's processes. Default: reports crashes and lost messages to `log`. */
  readonly observer?: ProgramObserver
  /**
   * Called at the first start of an actor, to follow which process runs. By default the running process is known only
   * until the first `await` of its function.
   */
  readonly trackProcesses?: (() => ProcessContext) | undefined
  /** Starts threads for isolated actors. Default: they run in the program's thread like all others. */
  readonly startThread?: StartThread | undefined
}

export function createProgram(ports: ActorPorts): Program {
  const { clock, scheduler, observer, startThread } = ports
  const { log = new Log({ wallTime: () => clock.wallTime() }) } = ports
  const { trackProcesses = () => ({ current: undefined }) } = ports
  const reports = observer ?? new ActorReports({ clock, scheduler, log })
  return new Program({
    ...ports,
    plain: plainBlueprint,
    observer: reports,
    log,
    trackProcesses,
    isolate: startThread && ((kind, parent, isolation) => new IsolatedProcess(kind, parent, isolation, startThread)),
  })
}
