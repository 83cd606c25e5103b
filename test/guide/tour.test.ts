/** Types the commands of the tour into a shell, beside `npm start`, and compares the output with that of the page. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { ClusterStatus } from '../../src/contract/contract.ts'
import { findCommand } from '../../src/tool/cli/line/find-command.ts'
import { COMMANDS } from '../../src/tool/cli/run.ts'
import { hasRedis } from '../adapter/redis-server.ts'
import { freePorts, root, type Signal, troupe, until } from '../process/os-process.ts'
import { STOPS, type Step } from './tour-page.ts'

/** The ports of the page: three nodes and Redis. */
const USUAL_PORTS = [7401, 7402, 7403, 6390]
const DONE = '--- done\n'

/** A terminal in the folder of the tour. Its shell leads a process group, which includes its background jobs. */
class Terminal {
  readonly #shell: ChildProcessWithoutNullStreams
  readonly #closed: Promise<unknown>
  stdout = ''
  stderr = ''

  constructor() {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('TROUPE_'))
    const env = { ...Object.fromEntries(inherited), HOME: folder, npm_config_update_notifier: 'false' }
    this.#shell = spawn('sh', [], { cwd: folder, env, detached: true })
    this.#closed = once(this.#shell, 'close')
    for (const stream of ['stdout', 'stderr'] as const) {
      this.#shell[stream].setEncoding('utf8').on('data', (text: string) => {
        this[stream] += text
      })
    }
  }

  type(commands: string): void {
    this.#shell.stdin.write(`{\n${commands}\n} < /dev/null\nprintf '%s\\n' '${DONE.trim()}'\n`)
  }

  /** Types commands, and waits until they have ended and their background jobs have printed `count` lines in all. */
  async linesOf(commands: string, count: number): Promise<readonly string[]> {
    this.stdout = ''
    this.type(commands)
    const lines = () => this.stdout.replace(DONE, '').split('\n').slice(0, -1)
    const hasJobs = / & |kill -9 \$/.test(commands)
    await until(() => this.stdout.includes(DONE) && (!hasJobs || lines().length >= count)).catch((cause) => {
      throw new Error(`${commands}printed only:\n${this.stdout}${this.stderr}`, { cause })
    })
    return lines().map(squeezed)
  }

  async close(...signals: readonly Signal[]): Promise<void> {
    const { pid } = this.#shell
    if (pid !== undefined) for (const signal of signals) process.kill(-pid, signal)
    this.#shell.stdin.end()
    await this.#closed
  }
}

const folder = mkdtempSync(join(tmpdir(), 'troupe-tour-'))
const ports = await freePorts(USUAL_PORTS.length)
const [start, ...stops] = STOPS
const [cluster, ...setup] = start?.steps ?? []
let first: Terminal

function squeezed(line: string): string {
  return line.trim().replace(/\s+/g, ' ')
}

/** Turns a line of the page's output into a regular expression. */
function patternOf(line: string): RegExp {
  return new RegExp(`^${squeezed(line).split('…').map(RegExp.escape).join('.*')}$`)
}

/** Changes two things in the page's commands: the ports, and the timeout of 10 s, which a busy machine can exceed. */
function adapted(commands: string): string {
  return USUAL_PORTS.reduce(
    (text, usual, at) => text.replace(new RegExp(`\\b${usual}\\b`, 'g'), `${ports[at]}`),
    commands,
  )
    .split('\n')
    .map((line) => {
      const [program, ...words] = line.split(' ')
      const isTimed = program === 'troupe' && 'timeout' in findCommand(COMMANDS, words).command.flags
      return isTimed ? `${line} --timeout 3m` : line
    })
    .join('\n')
}

/** Returns the lines that a step prints. */
async function take({ commands, output }: Step, terminal: Terminal): Promise<readonly string[]> {
  let lines: readonly string[] = []
  await until(async () => {
    lines = await terminal.linesOf(adapted(commands), output.length)
    // Spans reach the nodes a moment after their work, which a reader does not notice.
    return !commands.startsWith('troupe traces') || lines.length >= output.length
  })
  return lines
}

/** Waits for the end of the last fault, as a reader does while reading on. */
function recovery(): Promise<void> {
  const addresses = ports.slice(0, 3).map((port) => `127.0.0.1:${port}`)
  return until(async () => {
    const answers = await Promise.all(
      addresses.map((address) => troupe(['status', '--json', '--connect', address], { HOME: folder })),
    )
    return answers.every(({ code, stdout }) => {
      if (code !== 0) return false
      const { members, accepts }: ClusterStatus = JSON.parse(stdout)
      return members.every(({ state }) => state === 'up') && accepts?.strong === 'all'
    })
  })
}

beforeAll(async () => {
  // The folder stands for a checkout, so that the data of the tour stays out of the real one.
  for (const name of ['package.json', 'scripts', 'bundle', 'examples'])
    symlinkSync(join(root, name), join(folder, name))
  mkdirSync(join(folder, '.troupe'))
  writeFileSync(join(folder, '.troupe', 'ports.json'), JSON.stringify(ports.slice(0, 3)))
  first = new Terminal()
  first.type(cluster?.commands ?? '')
  await until(() => first.stdout.includes('/#token=') || first.stdout.includes(DONE))
  if (first.stdout.includes(DONE)) throw new Error(`the cluster has ended:\n${first.stdout}${first.stderr}`)
})

afterAll(async () => {
  await first.close('SIGINT')
  rmSync(folder, { recursive: true, force: true })
})

test.for(stops)(
  'the stop $title of the tour prints what the page says',
  async ({ steps }, { skip, onTestFailed, onTestFinished }) => {
    skip(!hasRedis && steps.some(({ commands }) => commands.includes('redis-server')), 'redis-server is not installed')
    // A terminal for each stop, so that a failed stop leaves no job to the next. SIGTERM lets a drill end its cut.
    const terminal = new Terminal()
    onTestFinished(() => terminal.close('SIGCONT', 'SIGTERM'))
    await recovery()
    onTestFailed(() => console.error(terminal.stderr))
    for (const step of [...setup, ...steps]) {
      expect(await take(step, terminal)).toEqual(step.output.map((line) => expect.stringMatching(patternOf(line))))
    }
  },
)
