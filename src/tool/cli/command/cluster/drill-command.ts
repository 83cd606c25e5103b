/** `troupe drill split`: cuts the network between nodes for a while, and reports what each side does meanwhile. */

import { badArgument } from '../../../../base/argument.ts'
import type { ClusterStatus } from '../../../../contract/contract.ts'
import { isServing } from '../../../../contract/model/status.ts'
import { LONGEST_SPLIT_MS } from '../../../../telemetry/node/question.ts'
import { splitList } from '../../../operation/field.ts'
import { addressesOf, askOnce, CLIENT_FLAGS, CREDENTIAL_FLAGS, clientOptions } from '../../client/client-command.ts'
import type { NodeClient } from '../../line/clients.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { forPeople, type Result } from '../../line/result.ts'
import { columns } from '../../terminal/layout.ts'
import { elapsed } from '../../terminal/text.ts'
import { CALLS, type Call, type DrillNode, DrillRun, type Outcome, type Tally } from './drill-run.ts'

/** The name of the cluster that `troupe dev` runs. */
const DEV_CLUSTER = 'dev'
const LEAST_SECONDS = 5

export const DRILL_COMMAND: Command = {
  name: 'drill split',
  summary: 'cut the network between nodes for a while, and see what each side does',
  parameters: ['NODE,…'],
  flags: {
    duration: { value: 'DURATION', help: 'how long the cut lasts, from 5s to 10m; default 30s' },
    cluster: { value: 'NAME', help: "the name of the cluster; needed unless it was started by 'troupe dev'" },
    connect: CLIENT_FLAGS.connect,
    ...CREDENTIAL_FLAGS,
    json: CLIENT_FLAGS.json,
    help: CLIENT_FLAGS.help,
  },
  examples: [
    ['troupe drill split n3', 'cut n3 off from the other nodes for 30 seconds'],
    ['troupe drill split n4,n5 --duration 1m', 'n4 and n5 still reach each other'],
    ['troupe drill split n3 --cluster staging', 'in a cluster with this name'],
  ],
  notes: [
    `The nodes close their connections to the other side, and end the cut by themselves after the given time, also if
this command is killed. Ctrl-C ends it at once.`,
    `Meanwhile the command calls a strong map, an eventually consistent one and a Paxos map through each node. They are
all named 'troupe-drill', and are emptied at the end.`,
  ],
  awaits: () => undefined,
  run: drill,
}

async function* drill(line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const duration = line.milliseconds('duration', LEAST_SECONDS * 1000) ?? 30_000
  if (duration > LONGEST_SPLIT_MS) throw line.wrong(`the duration must be at most 10m, got ${duration / 1000}s`)
  const seconds = Math.round(duration / 1000)
  const status = await askOnce(line, terminal, (client) => client.cluster.status())
  const cluster = line.text('cluster') ?? DEV_CLUSTER
  checkCluster(status, cluster)
  const apart = apartOf(status, splitList(line.parameter(0)))
  const nodes = await Promise.all(
    status.members.map(async ({ node, address }): Promise<DrillNode> => {
      const known = address === '' ? (await addressesOf(line, terminal))[0] : address
      const client: NodeClient = await terminal.connectNode(known ?? '', clientOptions(line, terminal))
      return { name: node, isApart: apart.includes(node), client }
    }),
  )
  const run = new DrillRun(nodes, cluster, terminal.interruption())
  try {
    await run.prepare()
    const sides = [nodes.filter(({ isApart }) => !isApart), nodes.filter(({ isApart }) => isApart)]
    const [majority = '', minority = ''] = sides.map((side) => side.map(({ name }) => name).join(', '))
    yield forPeople(`${minority} cannot reach ${majority} for ${seconds} s. The nodes end this by themselves.`)
    await run.split(seconds * 1000)
    const report = { cluster, seconds, sides: sides.map((side) => run.tally(side)), ...(await run.recovery()) }
    const exitCode = report.recoveredMs === undefined ? EXIT.failed : EXIT.done
    yield { json: report, text: () => reportText([majority, minority], report), exitCode }
  } finally {
    await run.end()
  }
}

function checkCluster({ cluster }: ClusterStatus, expected: string): void {
  if (cluster === expected) return
  throw badArgument('the cluster of a drill', `'${expected}'`, cluster, {
    remedy: `to cut the network of this cluster, which may serve users, add \`--cluster ${cluster}\``,
  })
}

function apartOf({ members }: ClusterStatus, apart: readonly string[]): readonly string[] {
  const names = members.map(({ node }) => node)
  const unknown = apart.find((node) => !names.includes(node))
  if (unknown !== undefined) throw badArgument('a node of the drill', `one of ${names.join(', ')}`, unknown)
  const down = members.find((member) => !isServing(member))
  if (down !== undefined)
    throw badArgument('the state of each node before a drill', "'up'", down.state, { remedy: `start ${down.node}` })
  if (apart.length > 0 && new Set(apart).size < names.length) return apart
  throw badArgument('the nodes of the drill', `some of ${names.join(', ')}, but not all`, apart.join(', '))
}

interface Report extends Awaited<ReturnType<DrillRun['recovery']>> {
  readonly sides: readonly Tally[]
}

async function reportText(names: readonly string[], report: Report): Promise<string> {
  const { sides, conflicts, recoveredMs, convergedMs } = report
  const rows = CALLS.map((call) => [TITLES[call], ...sides.map((tally) => outcomeText(tally[call]))])
  const back =
    recoveredMs === undefined ? 'Calls still fail on some nodes' : `All calls succeed again ${after(recoveredMs)}`
  const equal = convergedMs === undefined ? 'still differs' : `is equal on all nodes ${after(convergedMs)}`
  const keys = conflicts.length === 1 ? '1 key' : `${conflicts.length} keys`
  return `\n${await columns([['', ...names], ...rows])}\n
${back} the end of the cut. The eventually consistent map ${equal}.
${keys} of it had conflicting writes${conflicts.length === 0 ? '' : `: ${conflicts.join(', ')}`}.`
}

const TITLES: Readonly<Record<Call, string>> = {
  strongWrite: 'writes to a strong map',
  strongRead: "its reads, with 'read-stale'",
  eventualWrite: 'writes to an eventual map',
  paxosWrite: 'writes to a Paxos map',
}

function after(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s after`
}

function outcomeText({ done, stale, oldestMs, refused, unknown }: Outcome): string {
  const parts = [
    done > 0 ? `${done} done` : '',
    stale > 0 ? `${stale} stale, up to ${elapsed(oldestMs)} old` : '',
    refused > 0 ? `${refused} refused` : '',
    unknown > 0 ? `${unknown} unknown` : '',
  ]
  return parts.filter((part) => part !== '').join(', ') || 'none'
}
