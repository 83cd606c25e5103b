/** A NATS server with JetStream on free loopback ports, with its data in a directory of its own. */

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { connect as connectNats, type Msg } from '@nats-io/transport-node'
import { freePorts, OsProcess, root } from '../process/os-process.ts'
import { EngineServer } from './engine-server.ts'

/** The programs that are installed, the newest version first: that of `npm run engines`, and that of the system. */
const PROGRAMS = [join(root, 'node_modules/.cache/engines/bin/nats-server'), 'nats-server', '/usr/sbin/nats-server']
  .map((program) => ({ program, version: versionOf(program) }))
  .filter(({ version }) => version !== undefined)

/** The newest version that is installed, such as `2.15.3`. */
export const natsVersion: string | undefined = PROGRAMS[0]?.version
/** Version 2.9 cannot sync each write, which the driver requires by default. */
export const hasNats: boolean = natsVersion?.startsWith('2.9.') === false

function versionOf(program: string): string | undefined {
  const { stdout, error } = spawnSync(program, ['--version'], { encoding: 'utf8' })
  return error === undefined ? /v(\d+(\.\d+)+)/.exec(stdout)?.[1] : undefined
}

/** The program with this version, such as `2.9`, if it is installed; without a version, the newest. */
function programOf(version = ''): string | undefined {
  return PROGRAMS.find((found) => found.version?.startsWith(version) === true)?.program
}

export function hasNatsVersion(version: string): boolean {
  return programOf(version) !== undefined
}

export interface NatsServerOptions {
  readonly version?: string
  /** Lines of the configuration. */
  readonly lines?: readonly string[]
  /** Lines of the section `jetstream`. */
  readonly jetstream?: readonly string[]
}

interface JetStreamAnswer {
  readonly total?: number
  readonly config?: object
  /** A stored message, with its content in base64. */
  readonly message?: { readonly data: string }
}

export class NatsServer extends EngineServer {
  readonly address: string
  /** Where the server answers questions about its settings. */
  readonly monitor: string
  readonly #program: string
  readonly #port: number

  private constructor([port = 0, monitor = 0]: readonly number[], options: NatsServerOptions) {
    super()
    const { version, lines = [], jetstream = ['sync_interval: always'] } = options
    this.#program = programOf(version) ?? 'nats-server'
    this.#port = port
    this.address = `nats://127.0.0.1:${port}`
    this.monitor = `http://127.0.0.1:${monitor}`
    const text = [
      `listen: "127.0.0.1:${port}"`,
      `http: "127.0.0.1:${monitor}"`,
      `jetstream { store_dir: "${this.directory}", ${jetstream.join(', ')} }`,
      ...lines,
    ]
    writeFileSync(this.#settings, text.join('\n'))
  }

  static async start(options: NatsServerOptions = {}): Promise<NatsServer> {
    const server = new NatsServer(await freePorts(2), options)
    await server.restart()
    return server
  }

  /** Replaces a text in the configuration of the running server. */
  change(text: string, next: string): void {
    writeFileSync(this.#settings, readFileSync(this.#settings, 'utf8').replace(text, next))
    this.reload()
  }

  /** Sends a request to the API of JetStream, and returns its answer. */
  async ask(name: string, request: object = {}): Promise<JetStreamAnswer> {
    const connection = await connectNats({ servers: this.address })
    const answer = await connection.request(`$JS.API.${name}`, JSON.stringify(request))
    await connection.close()
    const { error, ...found } = answer.json<JetStreamAnswer & { readonly error?: unknown }>()
    if (error !== undefined) throw new Error(answer.string())
    return found
  }

  /** Answers each request to a subject after the first `ignored` ones, until the server ends. */
  async answer(subject: string, text: string, ignored = 0): Promise<void> {
    const connection = await connectNats({ servers: this.address, reconnect: false })
    let requests = 0
    const callback = (_: unknown, message: Msg): void => {
      if (requests++ >= ignored) message.respond(text)
    }
    connection.subscribe(subject, { callback })
    await connection.flush()
  }

  /** Listens to a subject. `first` resolves with the first message. */
  async listen(subject: string): Promise<{ readonly first: Promise<readonly unknown[]> }> {
    const connection = await connectNats({ servers: this.address, reconnect: false })
    const first = new Promise<readonly unknown[]>((resolve) => {
      connection.subscribe(subject, {
        callback: (_, message) => resolve([message.string(), message.headers?.get('traceparent')]),
      })
    })
    await connection.flush()
    return { first }
  }

  async publish(subject: string, text: string | Uint8Array): Promise<void> {
    const connection = await connectNats({ servers: this.address })
    connection.publish(subject, text)
    await connection.flush()
    await connection.close()
  }

  get #settings(): string {
    return join(this.directory, 'server.conf')
  }

  protected run(): OsProcess {
    return new OsProcess(this.#program, ['--config', this.#settings])
  }

  protected answers(): Promise<boolean> {
    return new Promise((resolve) => {
      const socket = connect(this.#port, '127.0.0.1')
      const end = (answers: boolean) => (): void => {
        socket.destroy()
        resolve(answers)
      }
      socket.once('data', end(true)).once('error', end(false)).once('close', end(false))
    })
  }
}
