/** `troupe completion`: prints the script for a shell, and answers the questions of this script. */

import { askOnce, HELP_FLAG } from '../client/client-command.ts'
import type { Client, Command, Terminal } from '../line/command.ts'
import { type CommandLine, parseCommandLine } from '../line/command-line.ts'
import { findCommand } from '../line/find-command.ts'
import { visible } from '../terminal/text.ts'

/** Each script passes the line up to the cursor, and gets a word and its description in each line. */
const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `_troupe() {
  local word rest typed
  COMPREPLY=()
  { IFS= read -r typed
    while IFS=$'\\t' read -r word _; do
      rest=\${word#"$typed"}
      COMPREPLY+=("$2\${rest:+$(printf %q "$rest")}")
    done
  } < <("$1" completion --line "\${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
}
complete -o default -F _troupe troupe`,
  zsh: `#compdef troupe
_troupe() {
  local -a found=("\${(@f)$("$words[1]" completion --line "$words[1,CURRENT-1] $PREFIX" 2>/dev/null)}")
  found=("\${(@)\${(@)\${(@)found[2,-1]//\\\\/\\\\\\\\}//:/\\\\:}/$'\\t'/:}")
  _describe troupe found || _files
}
if [ "$funcstack[1]" = _troupe ]; then _troupe; else compdef _troupe troupe; fi`,
  fish: `function __troupe
  set -l found (troupe completion --line (commandline -cp | string collect) 2>/dev/null)[2..]
  if set -q found[1]; printf '%s\\n' $found; else; __fish_complete_path (commandline -ct); end
end
complete -c troupe -f -a '(__troupe)'`,
}

/** How long a shell waits for the names in a cluster. */
const TIMEOUT_MS = 3000

type Lister = (client: Client) => Promise<readonly (string | { readonly name: string })[]>

/** Lists the names for the placeholder of a parameter or an option. */
const NAMES: Readonly<Record<string, Lister>> = {
  MAP: ({ cluster }) => cluster.maps(),
  QUEUE: ({ cluster }) => cluster.queues(),
  TOPIC: ({ cluster }) => cluster.topics(),
  NODE: async ({ cluster }) => (await cluster.status()).members.map(({ node }) => node),
  WORKFLOW: async ({ workflows }) => (await workflows.summary({ limit: 0 })).map(({ workflow }) => workflow),
}

type Candidate = readonly [word: string, description: string]

export function completionCommand(commands: () => readonly Command[]): Command {
  return {
    name: 'completion',
    summary: 'print the script with which bash, zsh or fish completes commands and names',
    parameters: ['[SHELL]'],
    flags: { line: { value: 'TEXT', help: 'print the last word of this line, then its completions' }, ...HELP_FLAG },
    examples: [
      ['source <(troupe completion bash)', 'in ~/.bashrc'],
      ['source <(troupe completion zsh)', 'in ~/.zshrc, after compinit'],
      ['troupe completion fish | source', 'in ~/.config/fish/config.fish'],
    ],
    notes: ['The names of maps, queues, topics, workflows and nodes come from the cluster that the command would use.'],
    run: async (line, terminal) => {
      const [shell, typed] = [line.parameter(0), line.text('line')]
      if (typed !== undefined) return { text: await completions(commands(), typed, terminal) }
      if (Object.hasOwn(SCRIPTS, shell)) return { text: SCRIPTS[shell] ?? '' }
      throw line.wrong(`SHELL must be one of ${Object.keys(SCRIPTS).join(', ')}, got '${shell}'`)
    },
  }
}

async function completions(commands: readonly Command[], typed: string, terminal: Terminal): Promise<string[]> {
  const [, ...words] = wordsOf(typed)
  const last = words.pop() ?? ''
  const found = await candidates(commands, words[0] === 'help' ? words.slice(1) : words, last, terminal).catch(() => [])
  // A shell cannot show a name with control characters.
  const fitting = found.filter(([word]) => word.startsWith(last) && visible(word) === word)
  return [visible(last), ...Array.from(new Map(fitting), (candidate) => candidate.join('\t').trimEnd())]
}

/** Splits a line as shells do. The last word is empty after a blank. */
function wordsOf(typed: string): readonly string[] {
  const words = typed.match(/(?:\\.?|'[^']*'?|"(?:\\.?|[^"\\])*"?|[^\s'"\\])+|(?<=\s)$/gs) ?? []
  const unescaped = (text: string): string => text.replaceAll(/\\(.?)/gs, '$1')
  return words.map((word) =>
    word.replaceAll(
      /\\(.?)|'([^']*)'?|"((?:\\.?|[^"\\])*)"?/gs,
      (_, one, single, double) => one ?? single ?? unescaped(double),
    ),
  )
}

async function candidates(
  commands: readonly Command[],
  words: readonly string[],
  last: string,
  terminal: Terminal,
): Promise<readonly Candidate[]> {
  const before = words.map((word) => `${word} `).join('')
  const longer = commands.filter(({ name }) => name.startsWith(before))
  const isCommand = commands.some(({ name }) => `${name} ` === before)
  if (longer.length === 0 || (isCommand && last.startsWith('-'))) return argumentsOf(commands, words, last, terminal)
  return longer.map(({ name, summary }) => {
    const [word = '', verb] = name.slice(before.length).split(' ')
    return [word, verb === undefined ? summary : '']
  })
}

async function argumentsOf(
  commands: readonly Command[],
  words: readonly string[],
  last: string,
  terminal: Terminal,
): Promise<readonly Candidate[]> {
  const { command, rest } = findCommand(commands, words)
  if (rest.includes('--')) return []
  const value = command.flags[/^--(.+)/.exec(rest.at(-1) ?? '')?.[1] ?? '']?.value
  if (value === undefined && last.startsWith('-'))
    return Object.entries(command.flags).map(([name, { help }]) => [`--${name}`, help])
  const line = parseCommandLine({ ...command, parameters: ['[…]'] }, value === undefined ? rest : rest.slice(0, -1))
  const given = line.parameters(0).length
  const placeholder = (value ?? command.parameters[given] ?? '').replaceAll(/[[\]…,]/g, '')
  if (placeholder === 'SHELL') return Object.keys(SCRIPTS).map((shell) => [shell, ''])
  return (await namesOf(NAMES[placeholder], line, terminal)).map((name) => [name, ''])
}

async function namesOf(list: Lister | undefined, line: CommandLine, terminal: Terminal): Promise<readonly string[]> {
  if (list === undefined) return []
  const late = new Promise<[]>((resolve) => setTimeout(resolve, TIMEOUT_MS, []).unref())
  const found = await Promise.race([askOnce(line, terminal, list), late])
  return found
    .map((each) => (typeof each === 'string' ? each : each.name))
    .filter((name) => !name.startsWith('troupe/'))
}
