/** `troupe status`, `doctor` and `top` for an engine that has no nodes of Troupe. */

import { setTimeout as sleep } from 'node:timers/promises'
import { findNameProblems } from '../../../../api/data/map/namesakes.ts'
import { askEach, type Figures, lagOf } from '../../../../api/runtime/engine-measures.ts'
import { messageOf } from '../../../../base/error.ts'
import type { CallOptions, GroupLag, GroupOffsets, NamedQueueStats } from '../../../../contract/contract.ts'
import type { Ability, EngineProfile } from '../../../../contract/convention/profile.ts'
import { definitionOf } from '../../../operation/dataset.ts'
import { needsAction } from '../../../server/diagnosis/diagnosis.ts'
import { diagnoseEngine } from '../../../server/diagnosis/engine.ts'
import { findHeld } from '../../../server/diagnosis/held.ts'
import { counted, type Found } from '../../../server/diagnosis/problems.ts'
import { findRunProblems } from '../../../server/diagnosis/workflows.ts'
import { isShownQueue } from '../../../server/workflow/data.ts'
import { callOptions } from '../../client/client-command.ts'
import type { Client, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import type { Result } from '../../line/result.ts'
import { columns, type Layout, loadLayout } from '../../terminal/layout.ts'
import { elapsed } from '../../terminal/text.ts'
import { problemLines } from './doctor-command.ts'
import { queueLines, showPages } from './top-command.ts'

/** A client, and the description of its engine. */
export interface OnEngine {
  readonly client: Client
  readonly engine: EngineProfile
}

interface Group extends GroupLag, Pick<GroupOffsets, 'partitions'> {
  readonly members: number
}

/** The kinds of data that `status` lists. */
const KINDS: readonly Ability[] = ['maps', 'queues', 'schedules', 'topics', 'locks', 'workflows', 'actors']
const SAMPLE_MS = 1_000
/** How long a record may wait for a group before that is a problem. */
const WAITING_MS = 10_000
const TOP_CALL: CallOptions = { timeout: 2_000 }
const SHOWN_GROUPS = 20

export async function engineStatus({ client, engine }: OnEngine, line: CommandLine): Promise<Result> {
  const call = callOptions(line)
  const [status, { isWritable, reasons }] = await Promise.all([client.cluster.status(call), client.health(call)])
  const [has, lacks] = [false, true].map((is) => KINDS.filter((kind) => engine.lacks.includes(kind) === is).join(', '))
  const rows = [
    ['engine', engine.name],
    ['writes', isWritable ? 'accepted' : `refused: ${reasons.join(' ')}`],
    ['servers', status.members.map(({ address }) => address).join(', ')],
    ['has', has ?? ''],
    ['lacks', lacks ?? ''],
  ]
  return {
    json: { ...status, engine, isWritable, reasons },
    text: () => columns(rows.filter(([, text]) => text !== '')),
    exitCode: isWritable ? EXIT.done : EXIT.failed,
  }
}

export async function engineDoctor(on: OnEngine, line: CommandLine, terminal: Terminal): Promise<Result> {
  const { client, engine } = on
  const call = callOptions(line)
  const checked = ['writes']
  const failures: Found[] = []
  const check = async <Value>(what: string, need: Ability, ask: () => Promise<Value>): Promise<Value | undefined> => {
    if (engine.lacks.includes(need)) return undefined
    checked.push(what)
    return ask().catch((error: unknown) => void failures.push(unchecked(what, messageOf(error))))
  }
  const [health, queues, groups, locks, names, runs] = await Promise.all([
    client.health(call),
    check('queues', 'queues.list', () => client.cluster.queueStats(call)),
    check('consumer groups', 'topics.list', async () => {
      const before = await groupsOf(client, call)
      await sleep(SAMPLE_MS)
      const after = await groupsOf(client, call)
      return [...groupProblems(after), ...stoppedGroups(before.items, after.items)]
    }),
    check('locks', 'locks', async () => {
      const before = await client.cluster.locks(call)
      await sleep(SAMPLE_MS)
      return [before, await client.cluster.locks(call)] as const
    }),
    check('definitions of maps', 'maps.list', () => findNameProblems(client, call)),
    check('runs of workflows', 'workflows', () => findRunProblems(client.workflows, call)),
  ])
  const problems = [...diagnoseEngine(health, { queues, locks, names, runs }), ...(groups ?? []), ...failures]
  problems.push(...(await findHeld(client, Date.now(), call)))
  const head = `engine ${engine.name}: checked ${checked.join(', ')}\n`
  const text = async () => [head, ...problemLines(problems, await loadLayout(terminal.width))]
  return {
    json: { problems, nodes: [], checked },
    text,
    exitCode: problems.some(needsAction) ? EXIT.failed : EXIT.done,
  }
}

function unchecked(what: string, why: string): Found {
  return { code: 'UNCHECKED', severity: 'warning', message: `the ${what} could not be checked: ${why}` }
}

async function groupsOf(client: Client, call: CallOptions): Promise<Figures<Group>> {
  return askEach(await client.cluster.topics(call), async (topic) => {
    const groups = await client.topic(definitionOf(topic)).groups(call)
    return groups.map((group) => ({
      ...lagOf(topic.name, group),
      members: group.members.length,
      partitions: group.partitions,
    }))
  })
}

function groupProblems({ items, unmeasured }: Figures<Group>): readonly Found[] {
  const left = items.filter(({ members, records, ms }) => members === 0 && records > 0 && ms > WAITING_MS)
  const problems = left.map(({ topic, group, records }): Found => {
    const remedy = `Start a subscriber, or run \`troupe topic delete-group ${topic} ${group}\`.`
    const message = `the group '${group}' of the topic '${topic}' has no members, and is ${counted(records, 'record')} behind. ${remedy}`
    return { code: 'NO_MEMBER', severity: 'warning', message }
  })
  if (unmeasured === 0) return problems
  return [...problems, unchecked(`groups of ${counted(unmeasured, 'topic')}`, "ask 'troupe topic groups' for each")]
}

/** These engines keep no logs of programs, so only the offsets show that a group has stopped before a record. */
function stoppedGroups(before: readonly Group[], after: readonly Group[]): readonly Found[] {
  return after.flatMap(({ topic, group, members, partitions }) => {
    const earlier = before.find((each) => each.topic === topic && each.group === group)?.partitions ?? []
    return partitions.flatMap(({ partition, committed, lagMs }): Found[] => {
      const stands = earlier.some((each) => each.partition === partition && each.committed === committed)
      if (members === 0 || lagMs <= WAITING_MS || !stands) return []
      const message = `the group '${group}' has not passed offset ${committed} of partition ${partition} of '${topic}' after ${elapsed(lagMs)}. Its members are slow, or their log says that they cannot read the record.`
      return [{ code: 'GROUP_STOPPED', severity: 'warning', message }]
    })
  })
}

interface Look {
  readonly at: number
  readonly problems: readonly Found[]
  /** Undefined if the engine has not answered. */
  readonly queues: readonly NamedQueueStats[] | undefined
  readonly groups: Figures<Group> | undefined
}

export function engineTop({ client, engine }: OnEngine, line: CommandLine, terminal: Terminal): Promise<Result> {
  const look = async (): Promise<Look> => {
    const [health, queues, groups] = await Promise.all([
      client.health(TOP_CALL),
      client.cluster.queueStats(TOP_CALL).catch(() => undefined),
      groupsOf(client, TOP_CALL).catch(() => undefined),
    ])
    return { at: performance.now(), problems: diagnoseEngine(health, { queues, locks: undefined }), queues, groups }
  }
  const page = (before: Look, { at, problems, queues, groups }: Look, layout: Layout): readonly string[] => {
    const seconds = Math.max(0.001, (at - before.at) / 1000)
    const part = (need: Ability, kind: Ability, lines: readonly string[] | undefined): readonly string[] => {
      if (engine.lacks.includes(kind)) return []
      return [
        '',
        ...(engine.lacks.includes(need) ? [`${kind}: the engine cannot list them`] : (lines ?? [`${kind}: no answer`])),
      ]
    }
    return [
      `engine ${engine.name}`,
      ...problems.map(({ severity, message }) => layout.cut(`${severity === 'error' ? '!!' : '!'} ${message}`)),
      ...part(
        'queues.list',
        'queues',
        queues && queueLines(before.queues ?? [], queues.filter(isShownQueue), seconds, layout),
      ),
      ...part('topics.list', 'topics', groups && groupLines(groups, layout)),
    ]
  }
  return showPages(line, terminal, { look, page, isAnswered: ({ queues }) => queues !== undefined })
}

function groupLines({ items, unmeasured }: Figures<Group>, layout: Layout): readonly string[] {
  const rows = items
    .toSorted((one, other) => other.records - one.records)
    .slice(0, SHOWN_GROUPS)
    .map(({ topic, group, records, ms, members }) => [
      layout.cut(topic, 24),
      layout.cut(group, 24),
      String(records),
      records === 0 ? '-' : elapsed(ms),
      String(members),
    ])
  const table = layout.fitted([['TOPIC', 'GROUP', 'BEHIND', 'OLDEST', 'MEMBERS'], ...rows])
  if (unmeasured > 0) return [...table, `the groups of ${counted(unmeasured, 'topic')} are missing`]
  return rows.length === 0 ? ['no consumer groups'] : table
}
