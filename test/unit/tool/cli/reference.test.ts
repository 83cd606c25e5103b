import { expect, test } from 'vitest'
import { commandHelp, overview } from '../../../../src/tool/cli/line/help.ts'
import { COMMANDS } from '../../../../src/tool/cli/run.ts'
import { golden } from '../../../golden/golden.ts'

const INTRODUCTION = `# Command line

This page shows the output of \`troupe --help\` and \`troupe COMMAND --help\`. \`npx troupe\` runs the command
in a checkout of Troupe and wherever the package is installed.
`

const block = (text: string): string => `\`\`\`text\n${text}\n\`\`\``

test('the reference page of the command line shows the help of every command', () => {
  const pages = COMMANDS.map((command) => `## troupe ${command.name}\n\n${block(commandHelp(command))}`)
  const found = `${[INTRODUCTION.trimEnd(), block(overview(COMMANDS)), ...pages].join('\n\n')}\n`
  expect(found).toBe(golden('docs/reference/cli.md', found))
})
