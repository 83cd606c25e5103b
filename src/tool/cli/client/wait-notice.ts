/** Watches a command. When it has been silent for a while, this says what it waits for, and what would end the wait. */

import { LinePace } from '../../../base/backoff.ts'
import type { Millis } from '../../../base/time.ts'
import { isServing } from '../../../contract/model/status.ts'
import type { Client, Command, Terminal } from '../line/command.ts'
import type { CommandLine } from '../line/command-line.ts'
import { visible } from '../terminal/text.ts'
import { addressesOf, askOnce } from './client-command.ts'

/** After so long without output, the command looks for the reason. */
const SILENCE_MS: Millis = 3000
/** After so many looks that have found no reason, it says that too. */
const SILENT_LOOKS = 3
const ASK = { timeout: 1500 } as const

export class WaitNotice {
  /** The terminal for the command, by which this class sees its input, its output and its client. */
  readonly terminal: Terminal
  readonly #plain: Terminal
  readonly #command: Command
  readonly #line: CommandLine
  readonly #timer: NodeJS.Timeout
  /** The client of the command, or the name of what it connects to. */
  #client: Client | string | undefined
  /** Only a terminal can replace a line, so a file gets few of them. */
  readonly #paces = { progress: new LinePace(), reasons: new LinePace() }
  #progress = ''
  #isReading = false
  #usesBackups = false
  #hasPrinted = false
  /** The number of looks since the last input or output. */
  #looks = 0
  #told: string | undefined

  constructor(command: Command, line: CommandLine, terminal: Terminal) {
    this.#command = command
    this.#line = line
    this.#plain = terminal
    this.#timer = setInterval(() => void this.#look(), SILENCE_MS).unref()
    const watched =
      <Text, Result>(print: (text: Text) => Result) =>
      (text: Text): Result => {
        this.#hasPrinted = true
        this.#moved()
        return print(text)
      }
    const own: Partial<Terminal> = {
      print: watched((text) => terminal.print(text)),
      write: watched((bytes) => terminal.write(bytes)),
      printProgress: (text) => {
        if (text !== this.#progress) this.#moved()
        this.#progress = text
        if (terminal.drawsProgress || this.#paces.progress.admits(performance.now())) terminal.printProgress(text)
      },
      input: () => this.#input(),
      openBackups: (addresses, options) => {
        this.#usesBackups = true
        return terminal.openBackups(addresses, options)
      },
      connect: async (addresses, options) => {
        this.#client = addresses.join(', ') || 'the engine'
        this.#client = await terminal.connect(addresses, options)
        return this.#client
      },
    }
    this.terminal = new Proxy(terminal, {
      get: (_, name: keyof Terminal) => {
        const member: unknown = own[name] ?? Reflect.get(terminal, name)
        return typeof member === 'function' ? member.bind(terminal) : member
      },
    })
  }

  end(): void {
    this.#looks = 0
    clearInterval(this.#timer)
  }

  #moved(): void {
    this.#looks = 0
    this.#timer.refresh()
  }

  async *#input(): AsyncGenerator<Uint8Array> {
    try {
      this.#isReading = true
      for await (const bytes of this.#plain.input()) {
        this.#isReading = false
        this.#moved()
        yield bytes
        this.#isReading = true
      }
    } finally {
      this.#isReading = false
    }
  }

  async #look(): Promise<void> {
    const { drawsProgress } = this.#plain
    // Programs parse the standard error of `--json`, and `top` draws the whole screen.
    if ((this.#line.has('json') && !drawsProgress) || this.#command.name === 'top') return
    this.#looks++
    const reason = await this.#reason()
    if (this.#looks === 0 || reason === this.#told) return
    if (reason !== undefined && !drawsProgress && !this.#paces.reasons.admits(performance.now())) return
    this.#told = reason
    if (reason === undefined) return
    const ends = this.#command.flags.timeout === undefined ? 'Ctrl-C' : 'Ctrl-C or --timeout'
    const text = visible(`troupe ${this.#command.name} waits for ${reason.replace(/\.$/, '')}. ${ends} ends the wait.`)
    // In a terminal, the next line of progress would replace this one.
    if (drawsProgress) this.#plain.printError(text)
    else this.#plain.printProgress(text)
  }

  async #reason(): Promise<string | undefined> {
    const client = this.#client
    if (this.#isReading) return 'its standard input: type or pipe the data, and end it with Ctrl-D'
    if (this.#command.awaitsFirst !== undefined && !this.#usesBackups) return this.#command.awaitsFirst
    const { connect, timeout } = this.#command.flags
    // Such a command gets its engines as parameters.
    if (connect === undefined) return timeout && this.#looks > SILENT_LOOKS ? noAnswer('an engine') : undefined
    if (typeof client === 'string') return noAnswer(client)
    const reasonAt = (asked: Client): Promise<string | undefined> => this.#reasonAt(asked).catch(() => undefined)
    if (client?.signal.aborted === false) return reasonAt(client)
    return askOnce(this.#line, this.#plain, reasonAt).catch(async () =>
      noAnswer((await addressesOf(this.#line, this.#plain)).join(', ')),
    )
  }

  async #reasonAt(client: Client): Promise<string | undefined> {
    const { isWritable, reasons } = await client.health(ASK)
    if (client.signal.aborted) return undefined
    if (!isWritable) return `the cluster: ${reasons[0]}`
    if (this.#command.awaits !== undefined)
      return this.#hasPrinted ? undefined : this.#command.awaits(this.#line, client)
    const plan = await client.cluster.moves(ASK).catch(() => undefined)
    if (plan?.isPaused === true && plan.moves.length > 0)
      return "the cluster, whose moves of data are paused: run 'troupe plan --resume'"
    const { members } = await client.cluster.status(ASK)
    const away = members.filter((member) => !isServing(member)).map(({ node }) => node)
    if (away.length > 0) return `the cluster, and may need the nodes that are away: start ${away.join(', ')}`
    if (plan !== undefined && plan.moves.length > 0)
      return "the cluster, which is moving data: 'troupe plan' shows how far it is"
    return this.#looks > SILENT_LOOKS ? "the cluster, which is healthy: 'troupe top' shows its load" : undefined
  }
}

function noAnswer(from: string): string {
  return `an answer from ${from}: check the address, the server and the network`
}
