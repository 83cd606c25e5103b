/** Starts threads for isolated actors. */

import type { StartThread } from '../../api/actor/thread/isolated-process.ts'
import { TroupeError } from '../../base/error.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { PortChannel, portEnds } from '../thread/port-channel.ts'
import { startApplicationThread, threadFile } from '../thread/thread-file.ts'
import { ThreadPeers } from './thread-peers.ts'
import type { ThreadData } from './thread-task.ts'

/** How many bytes may wait for the other thread: more than the largest message. */
const BUDGET_BYTES = 128 * 2 ** 20

/**
 * Makes the function that starts threads.
 *
 * @param log gets the events of the threads, and sets their levels
 */
export function actorThreads(log: Log): StartThread {
  const logErrors = log.showsErrors ? 'shown' : 'hidden'
  return (task, ended) => {
    const [near, far] = portEnds(BUDGET_BYTES)
    const worker = startApplicationThread(threadFile('actor-thread'), {
      workerData: { ...task, end: far, logLevel: log.levels.table, logErrors } satisfies ThreadData,
      transferList: [far.port],
      name: task.actor,
    })
    const forget = log.levels.onChange((levels) => worker.postMessage(levels))
    // Under `node --watch`, Node adds a message for each import.
    worker.on('message', (event: LogEvent) => 'level' in event && log.pass(event))
    worker.once('error', ended)
    worker.once('exit', (code) => {
      forget()
      ended(exitError(task.actor, code))
    })
    return {
      peers: new ThreadPeers(new PortChannel(near)),
      terminate: () => void worker.terminate(),
    }
  }
}

function exitError(actor: string, code: number): TroupeError {
  return new TroupeError(
    'ACTOR_ENDED',
    `the thread of ${actor} has ended with code ${code}: call \`self.exit\` instead of \`process.exit\``,
    { details: { code } },
  )
}
