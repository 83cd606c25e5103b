import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { IS_UPDATE } from '../../../../../../golden/golden.ts'
import { type Command, RaftScenario } from './raft-commands.ts'
import { type Block, formatScenario, parseScenario } from './scenario-file.ts'

const FOLDER = new URL('./files/', import.meta.url)

function parseCommand(line: string): Command {
  const [name = '', ...rest] = line.split(' ').filter((word) => word !== '')
  const isOption = (word: string): boolean =>
    /^(with|to|from|type|count|up-to|batches|learners|others|[a-z]+Bytes)=/.test(word)
  const options = rest.filter(isOption).map((word): [string, string] => {
    const at = word.indexOf('=')
    return [word.slice(0, at), word.slice(at + 1)]
  })
  return { name, words: rest.filter((word) => !isOption(word)), options: new Map(options) }
}

function play(parts: readonly (Block | string)[]): readonly (Block | string)[] {
  const scenario = new RaftScenario()
  return parts.map((part) =>
    typeof part === 'string'
      ? part
      : { commands: part.commands, golden: scenario.run(part.commands.map(parseCommand)) },
  )
}

/** The first sentence of a scenario says what it shows. */
function titleOf(text: string): string {
  const [paragraph = ''] = text.split('\n\n')
  return /^.*?\.(?= |$)/.exec(paragraph.replaceAll('\n', ' '))?.[0] ?? paragraph
}

describe('Raft scenarios', () => {
  for (const file of readdirSync(FOLDER).filter((name) => name.endsWith('.txt'))) {
    const path = new URL(file, FOLDER)
    const text = readFileSync(path, 'utf8')
    test(`Raft replicas behave as the scenario ${file} says: ${titleOf(text)}`, () => {
      const played = formatScenario(play(parseScenario(text)))
      if (IS_UPDATE) writeFileSync(path, played)
      expect(played).toBe(IS_UPDATE ? played : text)
    })
  }
})
