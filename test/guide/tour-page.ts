/** Reads the stops of the tour from its page. */

import { textOf } from './blocks.ts'

/** A block of commands, with the lines of the block of output that follows it. */
export interface Step {
  readonly commands: string
  readonly output: readonly string[]
}

export interface Stop {
  readonly title: string
  readonly text: string
  readonly steps: readonly Step[]
}

/** The sections that have commands. The first one starts the cluster. */
export const STOPS: readonly Stop[] = textOf('docs/guide/start/tour.md')
  .split(/^## /m)
  .map((text) => ({
    title: text.slice(0, text.indexOf('\n')),
    text,
    steps: Array.from(
      text.matchAll(/^```sh\n(.*?)^```\n(?:\n```text\n(.*?)\n```)?/gms),
      ([, commands = '', output]) => ({
        commands,
        output: output?.split('\n') ?? [],
      }),
    ),
  }))
  .filter(({ steps }) => steps.length > 0)
