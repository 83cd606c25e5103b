/** `troupe recover`: goes on without lost nodes, with all that still run or with the directory of one. */

import { required } from '../../../../base/assert.ts'
import type { KeyPoint } from '../../../../base/key/key-interval.ts'
import type { ClusterPlan } from '../../../../native/engine/cluster/recovery/cluster-recovery.ts'
import type { WrittenKey } from '../../../../native/engine/cluster/recovery/written-keys.ts'
import type { Recovery } from '../../../../native/engine/cluster/rescue/recovery-plan.ts'
import { currentOperator, withIdleDirectory } from '../../../../platform/disk/idle-directory.ts'
import { newDirectoryName } from '../../../../platform/disk/storage.ts'
import { realPorts } from '../../../../platform/system/ports.ts'
import {
  addressesOf,
  CLIENT_FLAGS,
  CREDENTIAL_FLAGS,
  callOptions,
  clientOptions,
  HELP_FLAG,
} from '../../client/client-command.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { progressReporter } from '../../line/progress.ts'
import { closing, forPeople, type Result, type Results } from '../../line/result.ts'
import { columns } from '../../terminal/layout.ts'
import { visible } from '../../terminal/text.ts'
import { checkNames } from './rescue-commands.ts'

const LOG_EVERY_MS = 5000

export const RECOVER_COMMAND: Command = {
  name: 'recover',
  summary: 'go on after shards have lost their majority for good',
  parameters: ['[DIRECTORY]'],
  flags: {
    without: { value: 'NODES', help: 'give up these members: all that are down, or with DIRECTORY all others' },
    connect: CLIENT_FLAGS.connect,
    timeout: { value: 'DURATION', help: 'wait no longer than this for the nodes; default: no limit' },
    json: { help: 'print JSON' },
    ...CREDENTIAL_FLAGS,
    ...HELP_FLAG,
  },
  examples: [
    ['troupe recover', 'say what may be lost; change nothing'],
    ['troupe recover --without n4,n5', 'go on with the best copy of each shard'],
    ['troupe recover ./n1', 'say what one stopped node has; change nothing'],
    ['troupe recover ./n1 --without n2,n3', 'make this directory a cluster of its own'],
  ],
  notes: [
    `Use this only if the nodes will never return: otherwise start them. Start all nodes that are left. Shards that have a
majority keep serving. If the command is interrupted, run it again.`,
    'Keep the output: it lists the keys of the transactions that may be only partly applied.',
    `With DIRECTORY, one stopped node becomes a new cluster with only the data that it has. In both cases, the lost nodes
can join again with empty data directories.`,
  ],
  run: (line, terminal) => (line.parameters(0).length === 0 ? onRunningNodes(line, terminal) : onDirectory(line)),
}

function onRunningNodes(line: CommandLine, terminal: Terminal): Results {
  const [without, options] = [line.list('without'), callOptions(line)]
  const report = progressReporter(terminal, LOG_EVERY_MS)
  const open = async () => terminal.openDriver(await addressesOf(line, terminal), clientOptions(line, terminal))
  return closing(open, async function* (driver) {
    // Load the engine only here: other commands start faster without it.
    const { ClusterRecovery } = await import('../../../../native/engine/cluster/recovery/cluster-recovery.ts')
    const nodes = required(driver.nodes, 'the nodes of a cluster')
    const waiting = (reason: string): void => report(`waiting for ${reason}`)
    const recovery = new ClusterRecovery({ ...realPorts(), ...options, nodes, waiting })
    if (without === undefined) {
      const plan = await recovery.plan()
      yield { json: plan, text: async () => [...(await clusterText(plan)), adviceFor(plan)] }
      return
    }
    for await (const plan of recovery.run({ without, ...currentOperator() }))
      yield { json: plan, text: () => clusterText(plan) }
    yield forPeople(
      `All shards serve without the old disks of ${without.join(', ')}. New nodes can join with empty data directories.`,
    )
  })
}

function onDirectory(line: CommandLine): Promise<Result> {
  const path = line.parameter(0)
  const stray = ['connect', 'timeout'].find((flag) => line.has(flag))
  if (stray !== undefined) throw line.wrong(`--${stray} is for running nodes: omit either it or the directory`)
  return withIdleDirectory(path, async (directory) => {
    const { planRecovery } = await import('../../../../native/engine/cluster/rescue/recovery-plan.ts')
    const { recoverDirectory } = await import('../../../../native/engine/cluster/rescue/recover-directory.ts')
    const plan = await planRecovery(directory)
    const accepted = line.text('without')
    if (accepted !== undefined) checkNames(line, 'without', { accepted, present: plan.others })
    const order = { directory: newDirectoryName(), now: Date.now(), ...currentOperator() }
    const record = accepted === undefined ? undefined : await recoverDirectory(directory, order)
    const next =
      accepted === undefined
        ? [
            'If further nodes are left, start them all, and run troupe recover without a directory: it keeps the data of all.',
            `Nothing was changed. To go on without the others: troupe recover ${path} --without ${plan.others.join(',')}`,
          ]
        : [`${plan.node} is a cluster of its own now. Start it, then add nodes with empty data directories.`]
    const json = { ...plan, isRecovered: record !== undefined, record }
    return { json, text: async () => [...(await directoryText(plan)), ...next] }
  })
}

function adviceFor({ without, shards, mayLoseRegisters }: ClusterPlan): string {
  if (without.length === 0) return 'Nothing was changed. All members answer.'
  const isNeeded = shards.length > 0 || mayLoseRegisters
  const command = isNeeded ? `recover --without ${without.join(',')}` : `leave ${without.join(' ')}`
  return `Nothing was changed. Start ${without.join(', ')} if you can. Otherwise: troupe ${command}`
}

async function clusterText(plan: ClusterPlan): Promise<readonly string[]> {
  const { shards, mayLoseRegisters } = plan
  const notes = { whole: 'whole', partial: 'only early writes', none: 'none: begins empty' }
  const rows = shards.map(({ shard, node, term, index, copy }) => [shard, node, term, index, notes[copy]].map(String))
  const table = await columns([['SHARD', 'NODE', 'TERM', 'INDEX', 'BEST COPY'], ...rows])
  return [
    ...(shards.length === 0
      ? ['All shards have their majority.']
      : [table, 'These shards have lost their majority. Writes after these log entries may be lost.']),
    ...(mayLoseRegisters ? ['The Paxos registers lose each write that all remaining nodes have missed.'] : []),
    ...lossText('The cluster', plan),
  ]
}

async function directoryText(plan: Recovery): Promise<readonly string[]> {
  const { node, kept, lost, partial, positions, lastWrite, registers } = plan
  const rows = positions.map(({ shard, term, index }) => [shard, term, index].map(String))
  const time = Date.parse(lastWrite) === 0 ? ', without any write' : `, as of ${lastWrite}`
  const empty = lost.filter((shard) => !partial.includes(shard))
  return [
    await columns([['SHARD', 'TERM', 'INDEX'], ...rows]),
    `${node} has a copy of ${kept.length} shards${time}. Later writes may be lost.`,
    ...(empty.length > 0 ? [`It has no copy of these shards, which begin empty: ${empty.join(', ')}`] : []),
    ...(partial.length > 0 ? [`It has only early writes of these shards: ${partial.join(', ')}`] : []),
    `It has ${registers} Paxos registers. It lacks each write of a register that it has missed, however old.`,
    ...lossText('It', plan),
  ]
}

function lossText(subject: string, { lostKeys, transactions, unchecked }: ClusterPlan | Recovery): readonly string[] {
  return [
    ...lostKeys.map(
      ({ from, until }) =>
        `${subject} may lack all keys of maps with ranges from ${pointText(from)} to ${until ? pointText(until) : 'the end'}.`,
    ),
    ...(transactions.length > 0 ? ['These transactions may be left in part. Check their keys:'] : []),
    ...transactions.map(
      ({ keys, lostShards }) =>
        `  ${keys.map(keyText).join(', ') || 'unknown keys'}; shard ${lostShards.join(', ')} may lack its part`,
    ),
    ...unchecked.flatMap(({ shard, lostShards, keys, hasMore }) => [
      `The log of shard ${shard} cannot tell all its transactions with shard ${lostShards.join(', ')}. Check the keys that it has changed since:`,
      `  ${keys.map(keyText).join(', ') || 'none'}${hasMore ? ', and later ones' : ''}`,
    ]),
  ].map((text) => visible(text))
}

function keyText({ kind, name, key }: WrittenKey): string {
  return kind !== 'map' && key === '' ? `${kind} ${name}` : `${kind} ${name} '${key}'`
}

function pointText({ map, key }: KeyPoint): string {
  return map === '' ? 'the beginning' : `the key '${key}' of '${map}'`
}
