/** `troupe backup` and `troupe restore`: save a whole cluster in a file, and load it into a new one. */

import { unknownName } from '../../../../base/argument.ts'
import { TroupeError } from '../../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../../base/time.ts'
import { pause } from '../../../../call/pause.ts'
import type { CallOptions, NamedQueueStats } from '../../../../contract/contract.ts'
import { isHiddenQueue } from '../../../../contract/convention/death-notice.ts'
import { ALL_NAMESPACES } from '../../../../contract/convention/namespace.ts'
import type { CompleteDriver } from '../../../../contract/middleware/complete.ts'
import { type CheckedBackup, checkBackup } from '../../../../native/client/backup/check.ts'
import { takeOver } from '../../../../native/keeper/marks.ts'
import { SharedRecord } from '../../../../native/keeper/record.ts'
import { realPorts } from '../../../../platform/system/ports.ts'
import { isShownQueue } from '../../../server/workflow/data.ts'
import {
  addressesOf,
  askAndClose,
  askOnce,
  CLIENT_FLAGS,
  CREDENTIAL_FLAGS,
  callOptions,
  clientOptions,
  HELP_FLAG,
} from '../../client/client-command.ts'
import { memberNames } from '../../client/dataset.ts'
import type { BackupClient } from '../../line/clients.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { progressReporter, type Report } from '../../line/progress.ts'
import { closing, type Result, type Results } from '../../line/result.ts'
import { columns } from '../../terminal/layout.ts'
import { size } from '../../terminal/text.ts'
import { openBackupFile, outputTarget } from './backup-file.ts'
import type { BackupSource, TextSpan } from './backup-source.ts'

const REPORT_MS = 2000
/** The wait until a restored cluster has taken its target over. The lease of a dead owner takes 12 s of that. */
const HANDOVER = { pauseMs: 250, timeout: 120_000 } as const
const KEYS_LEFT =
  'cancelled: the restored registers and eventually consistent keys stay, and all other restored data is deleted. ' +
  'To restore another backup, start a new cluster with empty data directories'
const NEVER_SAVED = [
  "the members, the places of replicas, and the limits and the pause of 'troupe plan'",
  "the results of 'troupe split', 'resize' and 'place'; the keys of these maps are saved",
]

type Backups = BackupClient['backups']

const backup: Command = {
  name: 'backup',
  summary: 'save the whole cluster in a file',
  parameters: ['[FILE]'],
  flags: {
    'take-over': { help: 'let a cluster that counts as a copy write to the target of its backups; takes no FILE' },
    without: { value: 'NODES', help: 'do not wait for these members; leave out the writes that only they have' },
    connect: CLIENT_FLAGS.connect,
    timeout: CLIENT_FLAGS.timeout,
    json: CLIENT_FLAGS.json,
    ...CREDENTIAL_FLAGS,
    ...HELP_FLAG,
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
  run: (line, terminal) => {
    if (line.has('take-over') === line.parameters(0).length > 0)
      throw line.wrong(`'backup' needs either FILE or --take-over`)
    return withBackups(line, terminal, (backups, driver) =>
      line.has('take-over') ? takeTarget(backups, driver, line) : save(backups, line, terminal),
    )
  },
}

const restore: Command = {
  name: 'restore',
  summary: 'load a backup into a new cluster',
  parameters: ['[FILE]'],
  flags: {
    paused: { help: "start with paused queues, so that no message is handled before 'troupe queue resume'" },
    key: { value: 'FILE', help: 'the file of age-keygen that opens an encrypted backup' },
    until: { value: 'TIME', help: 'restore the last moment of a target up to this time, such as 2031-12-24T18:00Z' },
    'dry-run': { help: 'only check the data, and show the times that a target covers; no cluster is needed' },
    cancel: { help: 'undo an interrupted restore, except for Paxos and eventual maps; takes no FILE' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe restore monday.backup', 'into the cluster that runs here, which must have no data'],
    ['troupe restore monday.backup --paused', 'look first, then start one queue after the other'],
    ['troupe restore monday.backup --dry-run', 'check that the file is complete and undamaged'],
    ['troupe restore s3://bucket/shop --key age.key', 'the latest moment that the option `backup` has saved'],
    ['troupe restore /mnt/backups --until 2031-12-24T14:03+01:00', 'the data as it was before a mistake'],
  ],
  notes: [
    `FILE can also be an object in S3, or a target as the option --backup of 'troupe start' takes it. A target stands for
its latest moment. The command executes the logs after a backup in the system's temporary folder (TMPDIR), which needs room
for the logs and three times the data.`,
    `The cluster can have any number of nodes, and must have as many shards as that of the backup. Until all data is there,
it answers no program, except for maps with another sharding than 'hash'. After an interruption, the same command
continues.`,
    `Fencing tokens, revisions and offsets continue above those of the old cluster. A key expires at its original time.
Other time limits, such as a message's ttl, keep the time that they had left. Schedules do not fire for the time since
the backup, except once for the latest time, unless they have --missed skip.`,
    `The runs of workflows go on from their state in the backup, so their later steps execute again. --paused stops
their timers, but not their steps. To stop these too, start no program that executes the workflows.`,
  ],
  awaitsFirst: 'the backup, which it reads: if that is small, check its disk, or its server and the network',
  run: (line, terminal) => {
    if (line.has('cancel') === line.parameters(0).length > 0) {
      throw line.wrong(`'restore' needs either FILE or --cancel`)
    }
    if (!line.has('cancel')) return restoreFile(line, terminal)
    return withBackups(line, terminal, (backups) => cancelRestoration(backups, line))
  },
}

export const BACKUP_COMMANDS: readonly Command[] = [backup, restore]

async function save(backups: Backups, line: CommandLine, terminal: Terminal): Promise<Result> {
  const name = line.parameter(0)
  const without = (line.text('without') ?? '').split(',').filter((node) => node !== '')
  if (without.length > 0) await noteStrangers(line, terminal, without)
  const target = name === '-' ? outputTarget((part) => terminal.write(part)) : await openBackupFile(name)
  const report = progressReporter(terminal, REPORT_MS)
  let header = target.from?.header
  let done = 0
  let lost: readonly string[] = []
  try {
    for await (const block of backups.blocks({ ...callOptions(line), without }, target.from)) {
      if (block.type === 'header') header = block
      if (block.type === 'ending') lost = block.lost ?? []
      await target.write(block)
      if (block.type === 'header' || block.type === 'part') done = block.type === 'part' ? block.shard : 0
      // The maps outside of the shards come last, and their size is unknown.
      if (block.type === 'entries') report(`${size(target.bytes)} saved`)
      else
        report(`${size(target.bytes)} saved, shard ${done + 1} of ${header?.shards}`, { done, total: header?.shards })
    }
    await target.finish()
  } finally {
    await target.close()
  }
  const savedAt = header?.savedAt ?? ''
  const later = header === target.from?.header ? [`writes after ${savedAt}, when the interrupted backup began`] : []
  const leftOut = [...later, ...leftOutOf(without, lost)]
  const text = withLeftOut(`${name}: ${size(target.bytes)}, as of ${savedAt}`, leftOut)
  return { json: { file: name, bytes: target.bytes, savedAt, leftOut }, text, isAside: name === '-' }
}

async function takeTarget(backups: Backups, driver: CompleteDriver, line: CommandLine): Promise<Result> {
  const target = (await driver.status(callOptions(line))).backup?.target
  if (target === undefined) throw line.wrong('this cluster has no target of backups: set the option `backup` first')
  const { timeout = DEFAULT_TIMEOUT_MS } = callOptions(line)
  if (await takeOver({ ...realPorts(), driver }, await backups.identity({ timeout }), timeout))
    return { json: { target }, text: `this cluster writes to ${target} now` }
  throw new TroupeError('OUTCOME_UNKNOWN', `this cluster takes ${target} over as soon as it can: see 'troupe doctor'`)
}

async function noteStrangers(line: CommandLine, terminal: Terminal, nodes: readonly string[]): Promise<void> {
  const known = await askOnce(line, terminal, memberNames).catch(() => undefined)
  if (known === undefined) return
  const stray = nodes.find((node) => !known.includes(node))
  if (stray !== undefined) terminal.printError(`troupe: ${unknownName('the cluster has no member', stray, known)}`)
}

/** Lists what a backup lacks that was made without these members. */
function leftOutOf(without: readonly string[], lost: readonly string[]): readonly string[] {
  const writes = `writes to eventually consistent maps that only ${without.join(' or ')} had`
  const damaged = lost.map((name) => `${name}, which a disk has damaged`)
  return [...damaged, ...(without.length === 0 ? [] : [writes]), ...NEVER_SAVED]
}

function withLeftOut(summary: string, leftOut: readonly string[]): string {
  return [summary, ...leftOut.map((part) => `left out: ${part}`)].join('\n')
}

async function* restoreFile(line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const { openSource } = await import('./backup-source.ts')
  const report = progressReporter(terminal, REPORT_MS)
  const file = await openSource(line, line.parameter(0), (done, total) =>
    report(`${size(done)} of ${size(total)} replayed`, { done, total }),
  )
  try {
    if (line.has('dry-run')) yield describe(await checkBackup(() => checkedWith(report, file)), await file.spans?.())
    else yield* load(file, line, terminal)
  } finally {
    await file.close()
  }
}

/** Reads the backup for its check, and shows how far that has come. */
async function* checkedWith(report: Report, { read, bytes: total }: BackupSource): AsyncGenerator<Uint8Array> {
  let done = 0
  for await (const chunk of read()) {
    done += chunk.length
    report(`${size(done)} of ${size(total)} checked`, { done, total })
    yield chunk
  }
}

async function* load(file: BackupSource, line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const pausesQueues = line.has('paused')
  yield* withBackups(line, terminal, async (backups, driver) => {
    const report = progressReporter(terminal, REPORT_MS)
    const total = file.bytes
    const onProgress = (done: number): void => report(`${size(done)} of ${size(total)} restored`, { done, total })
    const options = { ...callOptions(line), pausesQueues, onProgress }
    let readings = 0
    const read = (): AsyncIterable<Uint8Array> => (readings++ === 0 ? checkedWith(report, file) : file.read())
    const { isRepeated, ...restored } = await backups.restore(read, options)
    if (isRepeated) terminal.printError('troupe: this backup was restored before: nothing was changed')
    else if (pausesQueues) await correctPauses(driver, callOptions(line))
    if (line.has('until')) await untilInherited(backups, driver, callOptions(line))
    return describe(restored)
  })
  const text = async (): Promise<readonly string[]> => {
    const queues = (await queuesOfAllNamespaces(line, terminal)).filter(isShownQueue)
    if (queues.length === 0) return []
    const rows = queues.map((queue) => [queue.name, ...[queue.waiting, queue.delayed, queue.dead].map(String)])
    const paused = pausesQueues ? ["all queues are paused: 'troupe queue resume QUEUE' starts one"] : []
    return [await columns([['QUEUE', 'WAITING', 'DELAYED', 'DEAD'], ...rows]), ...paused]
  }
  yield { jsonLines: [], text }
}

/** Waits until the target knows that its cluster has gone back in time. Until then, its latest moment has the mistake. */
async function untilInherited(backups: Backups, driver: CompleteDriver, options: CallOptions): Promise<void> {
  const target = (await driver.status(options)).backup?.target
  if (target === undefined) return
  const [ports, record] = [realPorts(), new SharedRecord({ backups, maps: driver.maps })]
  const deadline = ports.clock.now() + HANDOVER.timeout
  while ((await record.read(options)).ancestor !== undefined) {
    const { failure } = record.value
    if (failure !== undefined || ports.clock.now() > deadline)
      throw new TroupeError(
        failure?.code ?? 'TIMEOUT',
        `the data is restored, but the cluster has not taken ${target} over, so a loss of its disks would undo that: ${failure?.message ?? "see 'troupe doctor'"}`,
      )
    await pause(ports, HANDOVER.pauseMs)
  }
}

async function queuesOfAllNamespaces(line: CommandLine, terminal: Terminal): Promise<readonly NamedQueueStats[]> {
  const options = { ...clientOptions(line, terminal), namespace: ALL_NAMESPACES }
  const client = await terminal.connect(await addressesOf(line, terminal), options)
  return askAndClose(client, ({ cluster }) => cluster.queueStats(callOptions(line)))
}

/**
 * A shard pauses only the queues that it has, and a schedule creates its queue only when it first fires. Nobody would
 * resume a hidden queue.
 */
async function correctPauses({ schedules, queueAdmin }: CompleteDriver, options: CallOptions): Promise<void> {
  const queues = new Set((await schedules.schedules(options)).map(({ queue }) => queue))
  for (const queue of queues) await queueAdmin.pause(queue, true, options)
  for (const { name } of await queueAdmin.queues(options))
    if (isHiddenQueue(name)) await queueAdmin.pause(name, false, options)
}

async function cancelRestoration(backups: Backups, line: CommandLine): Promise<Result> {
  const { isCancelled, hasKeysLeft } = await backups.cancel(callOptions(line))
  const cancelled = hasKeysLeft ? KEYS_LEFT : 'cancelled: the restored data is deleted'
  return { json: { isCancelled, hasKeysLeft }, text: isCancelled ? cancelled : 'no restoration is under way' }
}

/** Opens a client for backups, and closes it after `use`. */
function withBackups(
  line: CommandLine,
  terminal: Terminal,
  use: (backups: Backups, driver: CompleteDriver) => Results,
): AsyncIterable<Result> {
  const open = async (): Promise<BackupClient> =>
    terminal.openBackups(await addressesOf(line, terminal), clientOptions(line, terminal))
  return closing(open, ({ backups, driver }) => use(backups, driver))
}

function describe({ header, bytes, without, lost }: CheckedBackup, spans?: readonly TextSpan[]): Result {
  const { cluster, savedAt, shards } = header
  const leftOut = leftOutOf(without, lost)
  const text = withLeftOut(`${size(bytes)} in ${shards} shards, as of ${savedAt}`, leftOut)
  const covered = (spans ?? []).flatMap(({ from, until }, at) => [
    ...(at > 0 ? [`gap     ${spans?.[at - 1]?.until} to ${from}`] : []),
    `covered ${from} to ${until}`,
  ])
  return {
    json: { cluster, savedAt, shards, bytes, leftOut, ...(spans && { spans }) },
    text: [text, ...covered].join('\n'),
  }
}
