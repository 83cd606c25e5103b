/** The NestJS module: provides the Troupe, starts the workers, and shuts down in order. */

import type { Server } from 'node:http'
import { performance } from 'node:perf_hooks'
import type { DynamicModule, FactoryProvider, ModuleMetadata, Type } from '@nestjs/common'
import { DiscoveryModule, DiscoveryService, HttpAdapterHost, ModuleRef, ModulesContainer } from '@nestjs/core'
import type { Worker } from '../../api/message/worker/handler.ts'
import type { DriverOptions, DriversOptions, OpenOptions } from '../../api/runtime/options.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { badArgument, checkFunction, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import { DEFAULT_DRAIN_MS, type Millis } from '../../base/time.ts'
import { open } from '../../tool/open.ts'
import { OpenRequests } from '../http/open-requests.ts'
import { indicatorFor, TroupeHealthIndicator } from './health.ts'
import { type HandleDefinition, handleProvider, TROUPE } from './injection.ts'
import { findHandlers } from './work.ts'

/** The options of `open`, or its result. The module closes the Troupe in both cases. */
export type TroupeSource = OpenOptions | DriverOptions | DriversOptions | Pick<Troupe, 'health' | 'retire' | 'drain'>

/** Options of `TroupeModule.forRoot`. */
export interface TroupeModuleOptions {
  /** The time for the whole shutdown, of which requests get at most half. Default `'25s'`. */
  readonly timeout?: Duration
}

/** Options of `TroupeModule.forRootAsync`. */
export interface TroupeModuleAsyncOptions extends TroupeModuleOptions {
  /** The modules that export the providers in `inject`. */
  readonly imports?: ModuleMetadata['imports']
  /** The tokens of the arguments of `useFactory`. */
  readonly inject?: FactoryProvider['inject']
  /** Returns the options of `open`, or an open Troupe. */
  readonly useFactory: FactoryProvider<TroupeSource>['useFactory']
}

/** The class of the module, with the calls that configure it. */
export interface TroupeModuleClass extends Type {
  /** Provides the Troupe and `TroupeHealthIndicator` to all modules. Import it once. */
  forRoot(source?: TroupeSource | Promise<TroupeSource>, options?: TroupeModuleOptions): DynamicModule
  /** Like `forRoot`, with options that depend on other providers. */
  forRootAsync(options: TroupeModuleAsyncOptions): DynamicModule
  /** Provides handles on maps, queues, topics and workflows to the importing module, for `@InjectHandle`. */
  forFeature(definitions: readonly HandleDefinition[]): DynamicModule
}

const OPTIONS: ReadonlySet<string> = new Set(['timeout'])
const ASYNC_OPTIONS: ReadonlySet<string> = new Set([...OPTIONS, 'imports', 'inject', 'useFactory'])

/**
 * The module for NestJS. With it, `app.close()` stops taking requests, finishes them, drains the workers and closes the
 * Troupe. Call `app.enableShutdownHooks()` instead of `handleSignals`.
 */
export const TroupeModule: TroupeModuleClass = Object.assign(class TroupeModule {}, {
  forRoot,
  forRootAsync,
  forFeature,
})

function forRoot(source: TroupeSource | Promise<TroupeSource> = {}, options: TroupeModuleOptions = {}): DynamicModule {
  refuseUnknownOptions('TroupeModule.forRoot', options, OPTIONS)
  return forRootAsync({ ...options, useFactory: () => source })
}

function forRootAsync(options: TroupeModuleAsyncOptions): DynamicModule {
  refuseUnknownOptions('TroupeModule.forRootAsync', options, ASYNC_OPTIONS)
  const { imports = [], inject = [], useFactory, timeout = DEFAULT_DRAIN_MS } = options
  checkFunction('useFactory', useFactory)
  const timeoutMs = checkedDuration('timeout', timeout)
  const lifecycle = (troupe: Troupe, host: HttpAdapterHost, discovery: DiscoveryService, modules: ModuleRef) =>
    new Lifecycle(troupe, host, () => findHandlers(discovery, modules), timeoutMs)
  const token = Symbol('the lifecycle of Troupe')
  return {
    module: TroupeModule,
    // NestJS calls the shutdown hooks of global modules last.
    global: true,
    imports: [DiscoveryModule, starterOf(token), ...imports],
    providers: [
      { provide: TROUPE, inject, useFactory: async (...given: unknown[]) => troupeOf(await useFactory(...given)) },
      { provide: TroupeHealthIndicator, inject: [TROUPE, DiscoveryService], useFactory: indicatorFor },
      { provide: token, inject: [TROUPE, HttpAdapterHost, DiscoveryService, ModuleRef], useFactory: lifecycle },
    ],
    exports: [TROUPE, TroupeHealthIndicator, token],
  }
}

/**
 * The workers must start before the hooks of other modules, and the Troupe must close after them. NestJS 10 calls all
 * hooks in the same order, by falling `distance`, so the start needs a module of its own.
 */
function starterOf(token: symbol): DynamicModule {
  class TroupeStarter {}
  const useFactory = (lifecycle: Lifecycle, modules: ModulesContainer) => {
    for (const module of modules.values()) {
      if (module.metatype === TroupeStarter) module.distance = Number.MAX_VALUE
      // Later versions give global modules this distance, and reverse the order for the shutdown.
      else if (module.providers.has(token) && module.distance !== Number.MAX_VALUE) module.distance = -1
    }
    return { onApplicationBootstrap: () => lifecycle.start() }
  }
  return { module: TroupeStarter, providers: [{ provide: Lifecycle, inject: [token, ModulesContainer], useFactory }] }
}

function forFeature(definitions: readonly HandleDefinition[]): DynamicModule {
  if (!Array.isArray(definitions)) throw badArgument('definitions', 'an array', definitions)
  const providers = definitions.map(handleProvider)
  return { module: TroupeModule, providers, exports: providers }
}

async function troupeOf(source: TroupeSource): Promise<object> {
  if (typeof source !== 'object' || source === null)
    throw badArgument('the source of the Troupe', 'the options of `open`, or its result', source)
  return 'drain' in source ? source : open(source as OpenOptions)
}

/** The methods run in the order in which they stand here. */
class Lifecycle {
  readonly #troupe: Troupe
  readonly #host: HttpAdapterHost
  readonly #find: () => ReturnType<typeof findHandlers>
  readonly #timeout: Millis
  readonly #workers: Worker[] = []
  #http: { readonly server: Server; readonly requests: OpenRequests } | undefined
  #end: Millis | undefined

  constructor(troupe: Troupe, host: HttpAdapterHost, find: () => ReturnType<typeof findHandlers>, timeout: Millis) {
    this.#troupe = troupe
    this.#host = host
    this.#find = find
    this.#timeout = timeout
  }

  start(): void {
    // An application context and a microservice have no HTTP server.
    const server: Server | undefined = this.#host.httpAdapter?.getHttpServer()
    if (server !== undefined) {
      const requests = new OpenRequests(server)
      server.prependListener('request', (request, response) => requests.add(request, response))
      this.#http = { server, requests }
    }
    for (const { queue, handler, options } of this.#find())
      this.#workers.push(this.#troupe.queue(queue).work(handler, options))
  }

  async onModuleDestroy(): Promise<void> {
    await this.#troupe.retire({ notice: 0, timeout: this.#left() })
  }

  /** Closes the server before NestJS would, so that the workers end before other modules close their connections. */
  async beforeApplicationShutdown(): Promise<void> {
    this.#http?.server.close()
    await this.#http?.requests.finish(this.#left() / 2)
    await Promise.allSettled(this.#workers.map((worker) => worker.drain({ timeout: this.#left() })))
  }

  async onApplicationShutdown(): Promise<void> {
    await this.#troupe.drain({ timeout: this.#left() })
  }

  #left(): Millis {
    this.#end ??= performance.now() + this.#timeout
    return Math.max(0, Math.floor(this.#end - performance.now()))
  }
}
