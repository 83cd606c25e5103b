/** The entry file of the thread that makes a node's backups, and restores one at the first start. */

import { parentPort, workerData } from 'node:worker_threads'
import type { BackupSettings } from '../api/runtime/backup-option.ts'
import { required } from '../base/assert.ts'
import { TroupeError } from '../base/error.ts'
import { FirstStart } from '../native/client/keeper/first-start.ts'
import { BackupKeeper } from '../native/client/keeper/keeper.ts'
import { type Archive, type BackupPorts, failureOf } from '../native/client/keeper/ports.ts'
import { nativeDriver } from '../native/client/native.ts'
import { openArchive } from './backup/archive.ts'
import type { FromBackups, ToBackups } from './backup/message.ts'
import { realPorts } from './system/ports.ts'
import { PortChannel, portEnds } from './thread/port-channel.ts'

const parent = required(parentPort ?? undefined, 'the thread that started this one')
const settings = workerData as BackupSettings
const stop = new AbortController()
const real = realPorts()
/** By how much the time of the majority is ahead of the monotonic clock. */
let offset = real.clock.wallTime() - real.clock.now()

function tell(message: FromBackups): void {
  parent.postMessage(message, message.type === 'connect' ? [message.end.port] : [])
}

async function connect(): Promise<PortChannel> {
  const [near, far] = portEnds()
  tell({ type: 'connect', end: far })
  return new PortChannel(near)
}

async function work(archive: Archive, node: string, isRestoring: boolean): Promise<void> {
  const time = {
    ...real,
    clock: { now: () => real.clock.now(), wallTime: () => Math.round(real.clock.now() + offset) },
  }
  const driver = nativeDriver({ ...time, connect, seeds: [''], direct: false, isInProcess: true })
  const ports: BackupPorts = {
    ...time,
    node,
    driver,
    archive,
    signal: stop.signal,
    log: { add: (report) => tell({ type: 'event', report }) },
    publish: (state) => tell({ type: 'state', state }),
  }
  if (isRestoring) await new FirstStart(ports).run()
  await new BackupKeeper(ports, settings).run()
  await driver.close()
}

function serve(archive: Archive): void {
  let working = Promise.resolve()
  parent.on('message', (message: ToBackups) => {
    if (message.type === 'time') offset = message.time - real.clock.now()
    else if (message.type === 'start') working = work(archive, message.node, message.isRestoring)
    else {
      stop.abort(new TroupeError('CLOSED', 'the node stops'))
      // In a thread, `exit` ends only the thread.
      void working.finally(() => process.exit())
    }
  })
  tell({ type: 'loaded' })
}

openArchive(settings, stop.signal).then(serve, (error: unknown) => tell({ type: 'loaded', failure: failureOf(error) }))
