/** `troupe backup` and `troupe restore`: save a whole cluster in a file, and load it into a new one. */

import { type FileHandle, open } from 'node:fs/promises'
import { type CheckedBackup, checkBackup } from '../../../../native/client/backup/check.ts'
import {
  addressesOf,
  CLIENT_FLAGS,
  CREDENTIAL_FLAGS,
  callOptions,
  clientOptions,
  withClient,
} from '../../client/client-command.ts'
import type { BackupClient } from '../../line/clients.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { columns, json, size } from '../../terminal/text.ts'
import { openBackupFile, outputTarget, readChunks } from './backup-file.ts'

const REPORT_MS = 2000
const KEYS_LEFT =
  'cancelled: the restored registers and eventually consistent keys stay, and all other restored data is deleted. ' +
  'To restore another backup, start a new cluster with empty data directories'
const NEVER_SAVED = [
  "the members, the places of replicas, and the limits and the pause of 'troupe plan'",
  "the results of 'troupe split', 'resize' and 'place'; the keys of these maps are saved",
]
const { connect, timeout, json: asJson, help } = CLIENT_FLAGS

const backup: Command = {
  name: 'backup',
  summary: 'save the whole cluster in a file',
  parameters: ['FILE'],
  flags: {
    without: { value: 'NODES', help: 'do not wait for these members; leave out the writes that only they have' },
    connect,
    timeout,
    json: asJson,
    ...CREDENTIAL_FLAGS,
    help,
  },
  examples: [
    ['troupe backup monday.backup', 'while the cluster works'],
    ['troupe backup - | zstd > monday.backup.zst', 'to standard output'],
  ],
  notes: [
    `The backup has every write that was acknowledged before it began, and all shards as they were at one moment. Writes
wait for some milliseconds at that moment. The command lists what it leaves out.`,
    `Any member can have the only copy of writes to eventually consistent maps. So the command fails while a member is down,
unless --without names it.`,
    `The file gets its name when it is complete. Before that, it is FILE.partial. After an interruption, the same command
continues if it runs again within ten minutes, with the state of its first run; otherwise it begins anew. A second
command for the same FILE fails while the first one runs.`,
  ],
  run: save,
}

const restore: Command = {
  name: 'restore',
  summary: 'load a backup into a new cluster',
  parameters: ['[FILE]'],
  flags: {
    paused: { help: "start with paused queues, so that no message is handled before 'troupe queue resume'" },
    'dry-run': { help: 'only check the file; no cluster is needed' },
    cancel: { help: 'undo an interrupted restoration, except for registers and eventual maps; takes no FILE' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe restore monday.backup', 'into the cluster that runs here, which must have no data'],
    ['troupe restore monday.backup --paused', 'look first, then start one queue after the other'],
    ['troupe restore monday.backup --dry-run', 'check that the file is complete and undamaged'],
  ],
  notes: [
    `The cluster can have any number of nodes, and must have as many shards as that of the backup. Until all data is there,
it answers no program, except for maps with another sharding than 'hash'. After an interruption, the same command
continues.`,
    `Fencing tokens, revisions and offsets continue above those of the old cluster. Limits of time, such as a ttl, continue
where they were. Schedules do not fire for the time since the backup, except once where they have the option --missed.`,
  ],
  run: (line, terminal) => {
    if (line.has('cancel') === line.parameters(0).length > 0) {
      throw line.wrong(`'restore' needs either FILE or --cancel`)
    }
    return line.has('cancel') ? cancelRestoration(line, terminal) : restoreFile(line, terminal)
  },
}

export const BACKUP_COMMANDS: readonly Command[] = [backup, restore]

async function save(line: CommandLine, terminal: Terminal): Promise<number> {
  const name = line.parameter(0)
  const without = (line.text('without') ?? '').split(',').filter((node) => node !== '')
  const saved = await withBackups(line, terminal, async (backups) => {
    const target = name === '-' ? outputTarget((part) => terminal.write(part)) : await openBackupFile(name)
    const report = reporter(terminal, 'saved')
    let header = target.from?.header
    try {
      for await (const block of backups.blocks({ ...callOptions(line), without }, target.from)) {
        if (block.type === 'header') header = block
        await target.write(block)
        report(target.bytes)
      }
      await target.finish()
    } finally {
      await target.close()
    }
    const savedAt = header?.savedAt ?? ''
    const later = header === target.from?.header ? [`writes after ${savedAt}, when the interrupted backup began`] : []
    return { file: name, bytes: target.bytes, savedAt, leftOut: [...later, ...leftOutOf(without)] }
  })
  const text = line.has('json')
    ? json(saved)
    : withLeftOut(`${name}: ${size(saved.bytes)}, as of ${saved.savedAt}`, saved.leftOut)
  if (name === '-') terminal.printError(text)
  else await terminal.print(text)
  return EXIT.done
}

/** Lists what a backup lacks that was made without these members. */
function leftOutOf(without: readonly string[]): readonly string[] {
  const writes = `writes to eventually consistent maps that only ${without.join(' or ')} had`
  return without.length === 0 ? NEVER_SAVED : [writes, ...NEVER_SAVED]
}

function withLeftOut(summary: string, leftOut: readonly string[]): string {
  return [summary, ...leftOut.map((part) => `left out: ${part}`)].join('\n')
}

async function restoreFile(line: CommandLine, terminal: Terminal): Promise<number> {
  const name = line.parameter(0)
  const file = await open(name).catch((error: NodeJS.ErrnoException) => {
    throw line.wrong(`${name} cannot be read (${error.code ?? error.message})`)
  })
  try {
    if (!line.has('dry-run')) return await load(file, line, terminal)
    await print(await checkBackup(() => readChunks(file)), line, terminal)
    return EXIT.done
  } finally {
    await file.close()
  }
}

async function load(file: FileHandle, line: CommandLine, terminal: Terminal): Promise<number> {
  const pausesQueues = line.has('paused')
  await withBackups(line, terminal, async (backups) => {
    const onProgress = reporter(terminal, 'restored')
    const options = { ...callOptions(line), pausesQueues, onProgress }
    const { isRepeated, ...restored } = await backups.restore(() => readChunks(file), options)
    if (isRepeated) terminal.printError('troupe: this backup was restored before: nothing was changed')
    await print(restored, line, terminal)
  })
  if (line.has('json')) return EXIT.done
  const queues = await withClient(line, terminal, (own) => own.cluster.queueStats(callOptions(line)))
  if (queues.length === 0) return EXIT.done
  const rows = queues.map((queue) => [queue.name, ...[queue.waiting, queue.delayed, queue.dead].map(String)])
  await terminal.print(columns([['QUEUE', 'WAITING', 'DELAYED', 'DEAD'], ...rows]))
  if (pausesQueues) await terminal.print("all queues are paused: 'troupe queue resume QUEUE' starts one")
  return EXIT.done
}

async function cancelRestoration(line: CommandLine, terminal: Terminal): Promise<number> {
  const { isCancelled, hasKeysLeft } = await withBackups(line, terminal, (backups) => backups.cancel(callOptions(line)))
  if (line.has('json')) await terminal.print(json({ isCancelled, hasKeysLeft }))
  else if (!isCancelled) await terminal.print('no restoration is under way')
  else await terminal.print(hasKeysLeft ? KEYS_LEFT : 'cancelled: the restored data is deleted')
  return EXIT.done
}

/** Opens a client for backups, and closes it after `use`. */
async function withBackups<Result>(
  line: CommandLine,
  terminal: Terminal,
  use: (backups: BackupClient['backups']) => Promise<Result>,
): Promise<Result> {
  const client = await terminal.openBackups(addressesOf(line, terminal), clientOptions(line, terminal))
  try {
    return await use(client.backups)
  } finally {
    await client.close()
  }
}

async function print({ header, bytes, without }: CheckedBackup, line: CommandLine, terminal: Terminal): Promise<void> {
  const { cluster, savedAt, shards } = header
  const leftOut = leftOutOf(without)
  if (line.has('json')) await terminal.print(json({ cluster, savedAt, shards, bytes, leftOut }))
  else await terminal.print(withLeftOut(`${size(bytes)} in ${shards} shards, as of ${savedAt}`, leftOut))
}

/** Reports progress on standard error from time to time. */
function reporter(terminal: Terminal, done: string): (bytes: number) => void {
  let reportAt = Date.now() + REPORT_MS
  return (bytes) => {
    if (Date.now() < reportAt) return
    reportAt = Date.now() + REPORT_MS
    terminal.printError(`${size(bytes)} ${done}`)
  }
}
