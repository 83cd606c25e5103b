/** `troupe migrate`: moves the data of an application to another engine while it runs. */

import { BrokerMove, choose, type Selection, subjectsOf } from '../../../../api/runtime/migration/broker-move.ts'
import { isEqual } from '../../../../api/runtime/migration/digest.ts'
import { EngineMove, type Moved } from '../../../../api/runtime/migration/engine-move.ts'
import { SharedMigrationMark } from '../../../../api/runtime/migration/marks.ts'
import { type Plan, planOf, refuseEmpty, withoutData } from '../../../../api/runtime/migration/plan.ts'
import type { MigrationPorts, Side } from '../../../../api/runtime/migration/side.ts'
import { isTroupeError, TroupeError } from '../../../../base/error.ts'
import { realPorts } from '../../../../platform/system/ports.ts'
import { CLIENT_FLAGS, CREDENTIAL_FLAGS, HELP_FLAG } from '../../client/client-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { progressReporter } from '../../line/progress.ts'
import { closing, failed, type Result } from '../../line/result.ts'
import { columns } from '../../terminal/layout.ts'
import { elapsed, visible } from '../../terminal/text.ts'
import { type OpenSide, openSide } from './migrate-side.ts'

const PROGRESS_MS = 1000
const TIMEOUT_MS = 60_000

export const MIGRATE_COMMAND: Command = {
  name: 'migrate',
  summary: 'move all data, or some queues and topics, to another engine',
  parameters: ['FROM', '[TO]'],
  flags: {
    check: { help: 'only list what would move, and what the target cannot keep' },
    prepare: { help: 'copy the data and block calls to the target, but do not switch yet' },
    queues: { value: 'NAME,…', help: "move only these queues, to a broker; '*' for all" },
    topics: { value: 'NAME,…', help: "move only these topics, to a broker; '*' for all" },
    'accept-losses': { help: 'go on although the target cannot keep some data' },
    cancel: { help: 'open the source again, and delete the copies in TO unless it is a broker' },
    force: { help: 'with --cancel: open the source also if its data has moved' },
    timeout: { value: 'DURATION', help: 'give up a single step after this long; default 1m' },
    json: CLIENT_FLAGS.json,
    ...CREDENTIAL_FLAGS,
    ...HELP_FLAG,
  },
  examples: [
    ['troupe migrate troupe://10.0.0.1:7401 postgres://app@db/shop --check', 'change nothing'],
    ['troupe migrate troupe://10.0.0.1:7401 postgres://app@db/shop', 'copy, compare and switch'],
    ['troupe migrate postgres://app@db/shop troupe://10.0.0.1:7401', 'go back'],
    ["troupe migrate postgres://app@db/shop kafka://10.0.0.5:9092 --topics '*'", 'move the topics to Kafka'],
  ],
  notes: [
    `The application runs while keys and records are copied. Then writes wait while the messages and the last changes
are copied and compared. From then on, calls to the source fail with MIGRATED. All namespaces move together.`,
    `Calls to the target wait until the switch. So run --prepare, start the programs for the target, and run the command
again without --prepare.`,
    'After an interruption, run the same command again, or add --cancel.',
  ],
  run: (line, terminal) => {
    checkLine(line)
    const signal = terminal.interruption()
    const report = progressReporter(terminal, PROGRESS_MS)
    const call = { signal, timeout: line.milliseconds('timeout') ?? TIMEOUT_MS }
    const base = { ...realPorts(), call, onProgress: report }
    const [from, to] = [line.parameter(0), line.parameter(1)]
    async function* withSource(source: Side): AsyncGenerator<Result> {
      if (source.isBlank === true) throw withoutData(source)
      if (!line.has('cancel')) await refuseEmpty(source, call)
      const use = (target: OpenSide): AsyncIterable<Result> => migrate({ ...base, source, target }, line)
      if (to === '') yield await reopen({ ...base, source }, line)
      else yield* closing(() => openSide(to, line, terminal, call), use)
    }
    return explained(
      closing(() => openSide(from, line, terminal, call), withSource),
      signal,
    )
  },
}

function checkLine(line: CommandLine): void {
  const modes = ['check', 'prepare', 'cancel'].filter((flag) => line.has(flag))
  if (modes.length > 1) throw line.wrong(`--${modes.join(' and --')} exclude each other`)
  if (line.parameter(1) === '' && !line.has('cancel')) throw line.wrong('name the target after the source')
  if (line.has('force') && !line.has('cancel')) throw line.wrong('--force needs --cancel')
  if (line.has('prepare') && selectionOf(line) !== undefined)
    throw line.wrong('a broker cannot bar programs, so --prepare does not work with --queues and --topics')
}

function selectionOf(line: CommandLine): Selection | undefined {
  const [queues, topics] = [line.list('queues'), line.list('topics')]
  return queues === undefined && topics === undefined ? undefined : { queues: queues ?? [], topics: topics ?? [] }
}

async function* migrate(
  ports: MigrationPorts & { readonly target: OpenSide },
  line: CommandLine,
): AsyncGenerator<Result> {
  const selection = selectionOf(line)
  const move = await (selection === undefined ? EngineMove.read(ports) : BrokerMove.read(ports, selection))
  if (line.has('cancel')) yield* ports.target.isBlank === true ? [await reopen(ports, line)] : cancel(move, ports, line)
  else if (!move.hasMoved) yield* begin(move, ports, line)
  else if (line.has('check')) yield { json: { hasMoved: true }, text: movedAlready(ports) }
  else yield switched(await move.run(false), ports)
}

async function* begin(
  move: EngineMove | BrokerMove,
  ports: MigrationPorts & { readonly target: OpenSide },
  line: CommandLine,
): AsyncGenerator<Result> {
  const plan = await (move instanceof EngineMove ? move.check().then(() => planOf(ports)) : move.plan())
  yield planned(plan, ports)
  if (plan.losses.length > 0 && !line.has('accept-losses'))
    yield failed('nothing has changed: add --accept-losses to go on')
  else if (!line.has('check')) {
    await ports.target.create()
    const moved = await move.run(line.has('prepare'))
    const text = `prepared: start the programs for ${ports.target.label}, and run this command without --prepare`
    yield line.has('prepare') ? { json: { isPrepared: true }, text } : switched(moved, ports)
  }
}

async function* cancel(
  move: EngineMove | BrokerMove,
  ports: MigrationPorts,
  line: CommandLine,
): AsyncGenerator<Result> {
  const { source, target } = ports
  const refusal = refusalToReopen(move.marks, source, line)
  if (refusal !== undefined) yield refusal
  else if (move instanceof EngineMove) {
    const hasDeleted = await move.cancel()
    yield reopened(source)
    if (hasDeleted) yield { jsonLines: [], text: `deleted the copies in ${target.label}` }
  } else {
    await move.marks.reopen()
    yield reopened(source)
    if (!move.hasMoved) yield { jsonLines: [], text: `any copies stay in ${target.label}: delete them there` }
  }
}

async function reopen(ports: Omit<MigrationPorts, 'target'>, line: CommandLine): Promise<Result> {
  const { source } = ports
  const selection = selectionOf(line)
  const subjects = selection === undefined ? (['engine'] as const) : subjectsOf(await choose(source, selection, ports))
  const marks = await SharedMigrationMark.read(source, subjects, ports)
  return refusalToReopen(marks, source, line) ?? marks.reopen().then(() => reopened(source))
}

function refusalToReopen({ found, mark }: SharedMigrationMark, { label }: Side, line: CommandLine): Result | undefined {
  const moved = found.find(({ state }) => state === 'moved')
  if (found.length === 0) return failed(`no migration has begun in ${label}`)
  if (mark.state === 'filling')
    return failed(`${label} is the target of a migration from ${mark.other}: name that source first`)
  if (moved === undefined || line.has('force')) return undefined
  return failed(`the data has moved to ${moved.other}: migrate it back, or add --force to go on with the old data`)
}

function reopened({ label }: Side): Result {
  return { json: { isCancelled: true }, text: `${label} takes writes` }
}

function planned({ amounts, losses, changes }: Plan, { source, target }: MigrationPorts): Result {
  const moving = Object.entries(amounts).map(([what, count]) => `${what}: ${count}`)
  const list = (head: string, items: readonly string[]): string[] =>
    items.length === 0 ? [] : [head, ...items.map((item) => `  - ${visible(item)}`)]
  const text = [
    `from ${source.label} to ${target.label}`,
    `  ${moving.join(', ')}`,
    ...list('changes:', changes),
    ...list('the target cannot keep this:', losses),
  ]
  return { json: { amounts, losses, changes }, text }
}

function movedAlready({ source, target }: MigrationPorts): string {
  return `the data has moved from ${source.label} to ${target.label} already`
}

function switched(moved: Moved, ports: MigrationPorts): Result {
  const { source, target } = ports
  const { pauseMs, comparisons, messages, repeats = 0 } = moved
  const rows = comparisons.map(({ what, source: from, target: to }) => [
    what,
    `${from.count}`,
    from.digest,
    `${to.count}`,
    to.digest,
  ])
  const isSame = comparisons.every(isEqual)
  const text = async (): Promise<string[]> => [
    ...(rows.length === 0 ? [] : [await columns([['DATA', 'SOURCE', 'DIGEST', 'TARGET', 'DIGEST'], ...rows])]),
    ...(messages === undefined ? [] : [`the broker has acknowledged ${messages} messages`]),
    ...(repeats === 0 ? [] : [`consumer groups read up to ${repeats} records a second time`]),
    pauseMs === undefined ? movedAlready(ports) : `switched to ${target.label}: writes waited for ${elapsed(pauseMs)}`,
  ]
  const note = isSame ? undefined : `troupe: the keys differ from those that ${source.label} still has: report this bug`
  const json = { ...moved, isEqual: isSame, ...(pauseMs === undefined && { hasMoved: true }) }
  return { json, text, note, exitCode: isSame ? EXIT.done : EXIT.failed }
}

/** Data may stay barred after an error, so the error tells how to go on. */
async function* explained(results: AsyncIterable<Result>, signal: AbortSignal): AsyncGenerator<Result> {
  let hasBegun = false
  try {
    for await (const result of results) {
      yield result
      hasBegun = true
    }
  } catch (error) {
    const remedy = 'The migration has not ended: run the command again, or add --cancel'
    if (signal.aborted) yield failed(`interrupted. ${remedy}`)
    else if (!hasBegun || !isTroupeError(error) || error.code === 'FENCED') throw error
    else throw new TroupeError(error.code, `${error.message}. ${remedy}`, { cause: error, outcome: 'unknown' })
  }
}
