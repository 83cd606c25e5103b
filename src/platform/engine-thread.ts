/** The entry file of an engine's thread, and of the renewer's thread in a program without such an engine. */

import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { required } from '../base/assert.ts'
import type { Log } from '../telemetry/log/log.ts'
import type { EngineSettings } from './engine/engine.ts'
import type { InlineEngine } from './engine/inline-engine.ts'
import { type FromEngine, plainError, type ToEngine } from './engine/message.ts'
import { ReclaimingChannel } from './engine/reclaiming-channel.ts'
import { threadLog } from './log/process-log.ts'
import { failRenewer } from './renewer/failure.ts'
import type { RenewerData } from './renewer/message.ts'
import { PortChannel } from './thread/port-channel.ts'

const parent = required(parentPort ?? undefined, 'the thread that started this one')
const tell = (message: FromEngine): void => parent.postMessage(message)

function serve(engine: InlineEngine, log: Log): void {
  parent.on('message', (message: ToEngine) => {
    if (message.type === 'connect') engine.accept(new (message.isSmall ? ReclaimingChannel : PortChannel)(message.end))
    else if (message.type === 'admit') engine.admit(message.port)
    else if (message.type === 'renewer')
      runRenewer(engine, message.port).catch((error) => failRenewer(message.port, log, error))
    else if (message.type === 'event') engine.record(message.event)
    else if (message.type === 'announce-stop') engine.announceStop(message.timeout)
    else if (message.type === 'drain')
      void engine.drain(message.timeout).then((isSafe) => tell({ type: 'drained', isSafe }))
    else void engine.close().finally(() => parent.close())
  })
  engine.failed.addEventListener('abort', () => tell({ type: 'failed', error: plainError(engine.failed.reason) }))
  engine.onFullMemory(() => tell({ type: 'collect' }))
  tell({ type: 'ready', node: engine.node, cluster: engine.cluster, address: engine.address })
}

async function runRenewer(engine: InlineEngine, port: MessagePort): Promise<void> {
  const { serveBeside } = await import('./renewer/serve.ts')
  serveBeside(port, async () => engine.connect())
  port.unref()
}

async function startEngine(settings: EngineSettings): Promise<void> {
  const { startInlineEngine } = await import('./engine/inline-engine.ts')
  const log = threadLog(settings, (event) => tell({ type: 'event', event }))
  log.levels.onChange((levels) => tell({ type: 'levels', levels }))
  serve(await startInlineEngine(settings, log), log)
}

// Each kind of thread loads only its own modules.
const data = workerData as EngineSettings | RenewerData
if ('way' in data) void import('./renewer/serve.ts').then(({ serveAlone }) => serveAlone(data))
else startEngine(data).catch((error: unknown) => tell({ type: 'failed', error: plainError(error) }))
