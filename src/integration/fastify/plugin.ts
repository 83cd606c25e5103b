/** The Fastify plugin: gives routes the Troupe, starts workers, answers health checks, and shuts down in order. */

import { performance } from 'node:perf_hooks'
import type { FastifyInstance, FastifyPluginAsync } from 'fastify'
import { checkDefinition } from '../../api/data/name.ts'
import type { QueueDefinition } from '../../api/message/queue.ts'
import type { Handler, Worker, WorkOptions } from '../../api/message/worker/handler.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { badArgument, checkFunction, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import { DEFAULT_DRAIN_MS, type Millis } from '../../base/time.ts'
import { applicationsOf } from '../../platform/signals.ts'
import { OpenRequests } from '../http/open-requests.ts'

declare module 'fastify' {
  interface FastifyInstance {
    /** The Troupe that `troupePlugin` was registered with. */
    readonly troupe: Troupe
    /**
     * Starts a worker of a queue when the application is ready. The worker finishes its messages after the last
     * request, and before the plugins close that were registered before this call.
     */
    work<Value, Input>(
      queue: QueueDefinition<Value, Input>,
      handler: Handler<Value>,
      options?: WorkOptions<Value>,
    ): void
  }
}

/** Options of `troupePlugin`. */
export interface TroupePluginOptions {
  /** The result of `await open()`. The plugin closes it with the last application that uses it. */
  readonly troupe: Pick<Troupe, 'health' | 'retire' | 'drain'>
  /** The path of a route that answers with `troupe.health()`, and with status 503 unless it is ready. Default: no route. */
  readonly health?: string
  /** The time for the whole shutdown, of which requests get at most half. Default `'25s'`. */
  readonly timeout?: Duration
}

/** The last three are Fastify's options for every plugin. */
const OPTIONS: ReadonlySet<string> = new Set(['troupe', 'health', 'timeout', 'prefix', 'logLevel', 'logSerializers'])

/**
 * A Fastify plugin that adds `app.troupe` and `app.work`. With it, `app.close()` stops taking requests, finishes them,
 * drains the workers and closes the Troupe. The plugin listens for no signal: `handleSignals(troupe)` closes the
 * application too.
 *
 * @example
 * await app.register(troupePlugin, { troupe, health: '/ready' })
 */
export const troupePlugin: FastifyPluginAsync<TroupePluginOptions> = Object.assign(register, {
  // The decorators and hooks are meant for the application, not for a scope of the plugin.
  [Symbol.for('skip-override')]: true,
  [Symbol.for('plugin-meta')]: { name: 'troupe', fastify: '>=4.20.0' },
})

async function register(app: FastifyInstance, options: TroupePluginOptions): Promise<void> {
  refuseUnknownOptions('troupePlugin', options, OPTIONS)
  const { health, timeout = DEFAULT_DRAIN_MS } = options
  // A call that the driver lacks fails with `UNSUPPORTED`.
  const troupe = options.troupe as Troupe
  if (typeof troupe?.drain !== 'function') throw badArgument('troupe', 'the result of `await open()`', troupe)
  if (health !== undefined && !(typeof health === 'string' && health.startsWith('/')))
    throw badArgument('health', "a path such as '/ready'", health)
  const timeoutMs = checkedDuration('timeout', timeout)
  const lifecycle = new Lifecycle(app, troupe, timeoutMs)
  app.decorate('troupe', troupe)
  app.decorate('work', function (this: FastifyInstance, queue, handler, workOptions) {
    checkDefinition('queue', queue, 'queue')
    checkFunction('handler', handler)
    lifecycle.addWorker(this, () => troupe.queue(queue).work(handler, workOptions))
  })
  if (health === undefined) return
  app.get(health, { logLevel: 'warn' }, async (_request, reply) => {
    const answer = await troupe.health()
    return reply
      .code(answer.isReady ? 200 : 503)
      .header('cache-control', 'no-store')
      .send(answer)
  })
}

/** Fastify runs `preClose`, closes its server, and then runs the `onClose` hooks from the last to the first. */
class Lifecycle {
  readonly #workers: Worker[] = []
  #timeout: Millis
  #closingSince: Millis | undefined
  #answered: Promise<void> | undefined
  #drained: Promise<unknown> | undefined

  constructor(app: FastifyInstance, troupe: Troupe, timeout: Millis) {
    this.#timeout = timeout
    const requests = new OpenRequests(app.server)
    const applications = applicationsOf(troupe)
    const close = async (left: Millis): Promise<void> => {
      if (this.#closingSince === undefined) this.#timeout = Math.min(timeout, left)
      await app.close()
    }
    applications.add(close)
    app.addHook('onRequest', (request, reply, done) => {
      requests.add(request.raw, reply.raw)
      done()
    })
    app.addHook('preClose', async () => {
      this.#answered = requests.finish(this.#left() / 2)
      if (applications.size === 1) await troupe.retire({ notice: 0 })
    })
    app.addHook('onClose', async () => {
      await this.#drainWorkers()
      applications.delete(close)
      if (applications.size === 0) await troupe.drain({ timeout: this.#left() })
    })
  }

  addWorker(scope: FastifyInstance, start: () => Worker): void {
    scope.addHook('onReady', async () => void this.#workers.push(start()))
    // Add the hook after the plugins that are still loading, so that it runs before theirs.
    scope.after((error) => {
      scope.addHook('onClose', () => this.#drainWorkers())
      if (error) throw error
    })
  }

  async #drainWorkers(): Promise<void> {
    // Fastify does not wait for the requests on its second address of `localhost`.
    await this.#answered
    this.#drained ??= Promise.allSettled(this.#workers.map((worker) => worker.drain({ timeout: this.#left() })))
    await this.#drained
  }

  #left(): Millis {
    this.#closingSince ??= performance.now()
    return Math.max(0, Math.floor(this.#closingSince + this.#timeout - performance.now()))
  }
}
