/** An emulator of SQS for one test file, on a free loopback port. Its queues are in the memory of this process. */

import { once } from 'node:events'
import { buildApp } from 'fauxqs'
import type { SqsOptions } from '../../src/adapter/sqs/sqs.ts'

/**
 * Environment variables that keep the AWS client from looking for settings or credentials of this machine, and from
 * asking a metadata address for them.
 */
const SEALED = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
}

/** The requests that wait for the end of a suspension. */
interface Held {
  requests: (() => void)[] | undefined
}

export class SqsServer {
  readonly address: string
  readonly #app: ReturnType<typeof buildApp>
  readonly #held: Held

  private constructor(app: ReturnType<typeof buildApp>, address: string, held: Held) {
    this.#app = app
    this.#held = held
    this.address = address
  }

  static async start(): Promise<SqsServer> {
    Object.assign(process.env, SEALED)
    const app = buildApp({ logger: false })
    const held: Held = { requests: undefined }
    app.addHook('preHandler', (_request, _reply, next) => {
      if (held.requests === undefined) next()
      else held.requests.push(next)
    })
    return new SqsServer(app, await app.listen({ port: 0, host: '127.0.0.1' }), held)
  }

  /** Breaks all connections, and refuses new ones. The queues stay: real ones would, too. */
  async kill(): Promise<void> {
    const closed = once(this.#app.server, 'close')
    this.#app.server.close()
    this.#app.server.closeAllConnections()
    await closed
  }

  async restart(): Promise<void> {
    this.#app.server.listen(Number(new URL(this.address).port), '127.0.0.1')
    await once(this.#app.server, 'listening')
  }

  /** Holds new requests back. SIGSTOP would also stop the test, because the emulator runs in its process. */
  async suspend(): Promise<void> {
    this.#held.requests = []
  }

  async resume(): Promise<void> {
    const { requests = [] } = this.#held
    this.#held.requests = undefined
    for (const next of requests) next()
  }

  async end(): Promise<void> {
    await this.#app.close()
  }
}

/** Options with which a driver talks to this address only, with credentials that mean nothing. */
export function localSqs(endpoint: string): SqsOptions {
  if (!/^http:\/\/127\.0\.0\.1:\d+\/?$/.test(endpoint)) throw new Error(`${endpoint} is not on loopback`)
  const credentials = { accessKeyId: 'test', secretAccessKey: 'test' }
  return { region: 'us-east-1', endpoint, credentials, wait: 1000 }
}
