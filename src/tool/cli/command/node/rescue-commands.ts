/** `troupe repair`: accepts the loss of data, by name, on the directory of a stopped node. */

import type { ExaminedDirectory } from '../../../../native/engine/cluster/rescue/repair-directory.ts'
import { withIdleDirectory } from '../../../../platform/disk/idle-directory.ts'
import { HELP_FLAG } from '../../client/client-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { columns } from '../../terminal/layout.ts'

const repair: Command = {
  name: 'repair',
  summary: 'show what a damaged disk has lost, and accept the loss',
  parameters: ['DIRECTORY'],
  flags: {
    lose: { value: 'SHARDS', help: 'give up the damaged writes of these shards, as the command has listed them' },
    json: { help: 'print JSON' },
    ...HELP_FLAG,
  },
  examples: [
    ['troupe repair ./data', 'list the damage; change nothing'],
    ['troupe repair ./data --lose 3,7', 'give up the damaged writes of two shards'],
  ],
  notes: [
    `Stop the node first. A member of a cluster needs this command only if no other member has the data: the others
repair a damaged node while it runs.`,
    'On a single node, the command names each lost key and message. --lose deletes them, and corrects flipped bits.',
    'The exit code is 1 if there is damage that was not given up.',
  ],
  run: (line) =>
    withIdleDirectory(line.parameter(0), async (directory) => {
      const { examineDirectory, giveUpDamage } = await import(
        '../../../../native/engine/cluster/rescue/repair-directory.ts'
      )
      const examined = await examineDirectory(directory)
      const accepted = line.text('lose')
      if (accepted !== undefined) {
        checkNames(line, 'lose', { accepted, present: shardsOf(examined) })
        await giveUpDamage(directory)
      }
      const isAccepted = accepted !== undefined
      const exitCode = !isAccepted && examined.lost.length > 0 ? EXIT.failed : EXIT.done
      return { json: { ...examined, isAccepted }, text: () => damageText(examined, line), exitCode }
    }),
}

export const RESCUE_COMMANDS: readonly Command[] = [repair]

function shardsOf({ lost }: ExaminedDirectory): readonly string[] {
  return [...new Set(lost.map(({ shard }) => String(shard)))]
}

/** Checks that an operator has named exactly what is lost, so that nobody accepts more than they have seen. */
export function checkNames(
  line: CommandLine,
  flag: string,
  { accepted, present }: { readonly accepted: string; readonly present: readonly string[] },
): void {
  const names = accepted.split(',').filter((name) => name !== '')
  if (present.length === 0) throw line.wrong(`nothing is lost: run the command without --${flag}`)
  if (names.toSorted().join() === present.toSorted().join()) return
  throw line.wrong(`--${flag} must name exactly ${present.join(',')}, got ${accepted}`)
}

async function damageText(examined: ExaminedDirectory, line: CommandLine): Promise<readonly string[]> {
  const { lost, node, others } = examined
  if (lost.length === 0) return [`${node}: no data is damaged`]
  const rows = lost.map(({ shard, entries, names, file, offset }) => [
    String(shard),
    names !== undefined ? 'none' : entries === undefined ? 'unknown' : `${entries[0]} to ${entries[1]}`,
    file,
    String(offset),
  ])
  const table = await columns([['SHARD', 'LOST ENTRIES', 'DAMAGED FILE', 'BYTE'], ...rows])
  const named = lost.flatMap(({ names = [] }) => names.map((name) => `lost: ${name}`))
  const isWhole = lost.every(({ names }) => names?.length === 0)
  if (line.has('lose'))
    return [table, ...named, `${node} starts ${isWhole ? 'with all its data' : 'without these entries'} now.`]
  const hope =
    others.length === 0 ? '' : ` ${others.join(' and ')} can have them: start all nodes, and they repair this one.`
  const command = `troupe repair ${line.parameter(0)} --lose ${shardsOf(examined).join(',')}`
  const offer = isWhole ? 'This repairs the files, and loses nothing' : 'Without another copy'
  return [table, ...named, `Nothing was changed.${hope}`, `${offer}: ${command}`]
}
