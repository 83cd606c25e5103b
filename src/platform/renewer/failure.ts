import type { MessagePort } from 'node:worker_threads'
import { messageOf } from '../../base/error.ts'
import type { Log } from '../../telemetry/log/log.ts'

/** Lets a program go on without a renewer, for example after an upgrade in place has removed the renewer's files. */
export function failRenewer(port: MessagePort, log: Pick<Log, 'add'>, error: unknown): void {
  port.close()
  const message = `this program loses its entities and the locks of \`once\` if it blocks its event loop, because a thread has failed: ${messageOf(error)}`
  log.add({ level: 'warn', module: 'entities', code: 'UNSUPPORTED', message })
}
