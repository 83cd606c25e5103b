/** The ports that every opened Troupe gets from this process, whatever its engine is. */

import { clearInterval, setInterval } from 'node:timers'
import type { TroupeParts } from '../api/runtime/parts.ts'
import { actorThreads } from './actor/actor-threads.ts'
import { ASYNC_CONTEXTS, CONTEXT, trackProcesses } from './actor/process-context.ts'
import type { ProcessLog } from './log/process-log.ts'
import type { ProgramMeters } from './otel/thread-meters.ts'
import { tracingOf } from './otel/tracing.ts'
import { realPorts } from './system/ports.ts'
import { beforeTermination } from './system/termination.ts'
import { endWatching, watchEventLoop } from './thread/watchdog.ts'

/** Keeps the process alive until the Troupe is closed, so that no pending work is lost. Troupe's own timers do not keep it alive. */
export function keepAlive(
  log: ProcessLog,
  counting: ProgramMeters,
  part?: { close(): Promise<void> },
): () => Promise<void> {
  const alive = setInterval(() => {}, 2 ** 30)
  return async () => {
    endWatching(log)
    counting.stop()
    await part?.close()
    clearInterval(alive)
  }
}

/** The access of a program to this process, for its driver and its actors. */
type ProgramPorts = Required<
  Pick<
    TroupeParts,
    | 'clock'
    | 'scheduler'
    | 'random'
    | 'program'
    | 'tracing'
    | 'trackProcesses'
    | 'contexts'
    | 'handling'
    | 'beforeTermination'
    | 'startThread'
  >
> & { readonly log: ProcessLog; readonly warn: (message: string) => void }

export function programPorts(log: ProcessLog): ProgramPorts {
  return {
    ...realPorts(),
    log,
    trackProcesses,
    contexts: ASYNC_CONTEXTS,
    handling: () => watchEventLoop(CONTEXT, log),
    beforeTermination,
    startThread: actorThreads(log),
    program: log.program,
    tracing: tracingOf(log.program),
    warn: (message) => log.add({ level: 'warn', module: 'rules', code: 'RULES_REPLACED', message }),
  }
}
