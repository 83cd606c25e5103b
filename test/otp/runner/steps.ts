import type { ActorRef } from '../../../src/api/actor/process/actor-ref.ts'
import { ProcessSelf } from '../../../src/api/actor/process/plain.ts'
import { referenceTo } from '../../../src/api/actor/process/reference.ts'
import type { ActorMonitor, Self } from '../../../src/api/actor/process/self.ts'
import type { RegistryCalls, RegistryEntry } from '../../../src/api/actor/registry/definition.ts'
import type { Child } from '../../../src/api/actor/supervisor/child.ts'
import type { ChildState } from '../../../src/api/actor/supervisor/supervisor.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import { Command, childOf, definitionOf } from './processes.ts'
import type { Address, ProcessSpec, Step } from './scenario.ts'
import { BadArgument, CallFailure } from './show.ts'
import type { Stage } from './stage.ts'

/** The process that does a step, with its id. */
interface Doer {
  readonly id: string
  readonly self: Self
}
type Act = (doer: Doer, step: Step) => unknown

/** An actor whose handlers the types do not know. */
type Calls = Readonly<Record<string, (...given: unknown[]) => Promise<unknown>>>
type Casts = Readonly<Record<string, (...given: unknown[]) => void>>

const INFINITE = { timeout: Number.POSITIVE_INFINITY }

export class Steps {
  readonly #stage: Stage
  readonly #monitors = new Map<string, ActorMonitor>()
  readonly #acts: Readonly<Record<string, Act>>

  constructor(stage: Stage) {
    this.#stage = stage
    this.#acts = {
      exit: async ({ self }, step) => self.sendExit(await this.#target(step.to), step.reason),
      send: async (_, step) => {
        const actor = await this.#target(step.to)
        for (const text of texts(step)) actor.send(text)
      },
      cast: async (_, step) => {
        // Ignore a cast (a message without a reply) to a missing name, which is lost without an error, as in OTP.
        const actor = await this.#find(step.to)
        for (const text of texts(step)) (actor?.cast as Casts | undefined)?.cast?.(text)
      },
      call: async ({ id, self }, step) => this.#log(`${id} reply ${this.#show(await this.#call(step))}`, self),
      stop: async ({ id, self }, step) => {
        const { reason = 'normal' } = step
        await failing(async () => (await this.#callee(step)).stop(reason, optionsOf(step, Number.POSITIVE_INFINITY)))
        this.#log(`${id} result ok`, self)
      },
      end: (_, step) => this.#command(step, (self) => self.exit(step.reason)),
      crash: (_, step) =>
        this.#command(step, () => {
          throw new Error('boom')
        }),
      link: async ({ self }, step) => self.link(await this.#target(step.to)),
      unlink: async ({ self }, step) => self.unlink(await this.#target(step.to)),
      monitor: async ({ self }, step) => {
        const name = typeof step.to === 'object' && 'name' in step.to ? step.to.name : undefined
        this.#monitors.set(JSON.stringify(step.to), self.monitor(name ?? (await this.#target(step.to))))
      },
      demonitor: (_, step) => this.#monitors.get(JSON.stringify(step.to))?.stop({ flush: step.flush === true }),
      take: ({ id, self }, step) => this.#take(id, self, step),
      register: (doer, step) => this.#named(doer, () => doer.self.register(step.name ?? '')),
      unregister: (doer, step) => this.#named(doer, () => doer.self.unregister(step.name ?? '')),
      whereis: async ({ id, self }, step) =>
        this.#log(`${id} result ${this.#show((await this.#find(step)) ?? 'nil')}`, self),
      start: ({ self }, step) => this.start(self, step.process, step.linked === true),
      ...this.#registryActs(),
      ...this.#supervisorActs(),
    }
  }

  /** Starts a process of the scenario. If the start fails, that is an event, and no error. */
  async start(self: Self, spec: ProcessSpec | undefined, link: boolean): Promise<void> {
    if (spec === undefined) return
    const { id, name, via } = spec
    // Start these kinds of processes with a link, because they have no other start.
    const isLinked = link || ['supervisor', 'dynamic', 'registry'].includes(spec.kind ?? '')
    try {
      const definition = definitionOf(this.#stage, spec)
      const key = via === undefined ? name : { registry: this.#stage.registry(via[0]), key: via[1] }
      await self.spawn(definition, { link: isLinked, ...(key === undefined ? {} : { name: key }) })
    } catch (error) {
      // Accept the early error: Troupe checks the children when a supervisor is defined, OTP when it starts.
      if (!isTroupeError(error, 'INVALID_ARGUMENT')) return
      this.#log(`start ${id}`)
      this.#log(`fail ${id} {start_spec,${faultOf(spec)}}`)
    }
  }

  /** Does a step in the process that the scenario names, or in the tester. */
  async act(tester: ActorRef, step: Step): Promise<void> {
    const { by } = step
    const id = by ?? 'tester'
    const isBackground = by === undefined && step.background === true
    const done = new Promise<void>((resolve) => {
      const command = new Command(async (self) => {
        if (step.silent === true) this.#stage.silent.add(id)
        try {
          await this.#try({ id, self }, step)
        } finally {
          this.#stage.silent.delete(id)
          resolve()
        }
      })
      const actor = by === undefined ? tester : this.#stage.newest(by)
      const inBackground = function step(own: Self): unknown {
        return command.run(own)
      }
      if (isBackground) actor.send(new Command((self) => void self.spawn(inBackground, { link: false })))
      else actor.send(command)
      void actor.ended().then(() => resolve())
    })
    if (step.background !== true) await this.#stage.until(done)
  }

  async #try(doer: Doer, step: Step): Promise<void> {
    const act = this.#acts[step.do]
    if (act === undefined) throw new Error(`a scenario has the unknown step '${step.do}'`)
    if (step.uncaught === true) {
      await act(doer, step)
      return
    }
    try {
      await act(doer, step)
    } catch (error) {
      this.#log(`${doer.id} error ${this.#show(error)}`, doer.self)
    }
  }

  #supervisorActs(): Readonly<Record<string, Act>> {
    const ask =
      (name: string, given: (step: Step) => unknown): Act =>
      async ({ id, self }, step) => {
        const calls = this.#stage.newest(step.of ?? '').with(INFINITE).call as Calls
        const result = await answered(
          async () => {
            const answer = await calls[name]?.(given(step))
            if (name === 'terminate' || name === 'delete') return 'ok'
            if (answer === undefined && isDynamic(step)) return 'ignore'
            return ['ok', answer ?? 'undefined']
          },
          name === 'start' && !isDynamic(step),
        )
        this.#log(`${id} result ${this.#show(result)}`, self)
      }
    const isDynamic = ({ of = '' }: Step): boolean => this.#stage.kinds.get(of) === 'dynamic'
    return {
      start_child: ask('start', ({ child }): Child | undefined => child && childOf(this.#stage, child)),
      terminate_child: ask('terminate', (step) => (isDynamic(step) ? this.#stage.newest(step.id ?? '') : step.id)),
      restart_child: ask('restart', ({ id }) => id),
      delete_child: ask('delete', ({ id }) => id),
      which_children: async ({ id, self }, step) => {
        const calls = this.#stage.newest(step.of ?? '').with(INFINITE).call as Calls
        const children = (await failing(() => calls.children?.())) as readonly (ChildState | ActorRef)[]
        const states = children.map((child) => this.#childState(child)).sort()
        this.#log([`${id} children`, ...states].join(' '), self)
      },
    }
  }

  #childState(child: ChildState | ActorRef): string {
    if ('cast' in child) return `${this.#show(child)}:up`
    if (child.actor !== undefined) return `${this.#show(child.actor)}:up`
    return `${child.id}:${child.isRestarting ? 'restarting' : 'down'}`
  }

  #registryActs(): Readonly<Record<string, Act>> {
    const on = (step: Step): ActorRef<RegistryCalls>['call'] => this.#stage.registry(step.registry ?? '').call
    return {
      key_register: async ({ id, self }, step) => {
        const result = await answered(async () => {
          await on(step).register(step.key ?? '', self.ref, step.value ?? 'nil')
          return 'ok'
        })
        this.#log(`${id} result ${this.#show(result)}`, self)
      },
      key_unregister: async ({ id, self }, step) => {
        await on(step).unregister(step.key ?? '', self.ref)
        this.#log(`${id} result ok`, self)
      },
      key_lookup: async ({ id, self }, step) => {
        const entries: readonly RegistryEntry[] = await on(step).lookup(step.key ?? '')
        const shown = entries.map(({ actor, value }) => this.#show([actor, value])).sort()
        this.#log(`${id} result [${shown.join(',')}]`, self)
      },
    }
  }

  #command({ of = '' }: Step, run: (self: Self) => unknown): void {
    this.#stage.newest(of).send(new Command(run))
  }

  #named({ id, self }: Doer, act: () => void): void {
    try {
      act()
    } catch {
      throw new BadArgument()
    }
    this.#log(`${id} result true`, self)
  }

  #take(id: string, self: Self, { text }: Step): void {
    const isWanted = (message: unknown): boolean =>
      text === undefined ? !(message instanceof Command) : message === text
    const message = self instanceof ProcessSelf ? self.take(isWanted) : undefined
    this.#log(`${id} takes ${message === undefined ? 'nothing' : this.#stage.show.message(message)}`, self)
  }

  async #call(step: Step): Promise<unknown> {
    return failing(async () => {
      const calls = (await this.#callee(step)).with(optionsOf(step, 5000)).call as Calls
      return calls.call?.(step.text)
    })
  }

  /** Finds the process that a step calls. If no process has the name, the call ends with `noproc`. */
  async #callee({ to }: Step): Promise<ActorRef> {
    const actor = await this.#find(to)
    if (actor === undefined) throw new CallFailure('noproc')
    return actor
  }

  async #target(to: Address | undefined): Promise<ActorRef> {
    const actor = await this.#find(to)
    if (actor === undefined) throw new BadArgument()
    return actor
  }

  async #find(to: Address | Step | undefined): Promise<ActorRef | undefined> {
    if (typeof to === 'string') return this.#stage.newest(to)
    if (to === undefined) return undefined
    if ('via' in to) {
      const [entry] = await this.#stage.registry(to.via[0]).call.lookup(to.via[1])
      return entry?.actor
    }
    if ('to' in to) return this.#find(to.to)
    const process = this.#stage.program.find(to.name ?? '')
    return process === undefined ? undefined : referenceTo(process)
  }

  /** Notes an event of a process. Events of a process that has ended are dropped, although its code still runs. */
  #log(event: string, self?: Self): void {
    const [id = ''] = event.split(' ')
    if (!this.#stage.silent.has(id) && self?.signal.aborted !== true) this.#stage.log(event)
  }

  #show(value: unknown): string {
    return this.#stage.show.term(value)
  }
}

function texts({ text = [] }: Step): readonly string[] {
  return typeof text === 'string' ? [text] : text
}

function optionsOf({ timeout }: Step, standard: number): { readonly timeout: number } {
  return { timeout: timeout === 'infinity' ? Number.POSITIVE_INFINITY : (timeout ?? standard) }
}

/** Turns the errors of a call into OTP's exit reasons. */
async function failing<Result>(call: () => Result): Promise<Awaited<Result>> {
  try {
    return await call()
  } catch (error) {
    if (error instanceof CallFailure || error instanceof BadArgument) throw error
    if (isTroupeError(error, 'TIMEOUT')) throw new CallFailure('timeout')
    if (isTroupeError(error, 'DEADLOCK')) throw new CallFailure('calling_self')
    throw new CallFailure(isTroupeError(error, 'ACTOR_ENDED') ? error.details.reason : error)
  }
}

/** Names the rule that the children of a supervisor break, in OTP's words. */
function faultOf({ children = [], auto_shutdown = 'never' }: ProcessSpec): string {
  const repeated = children.find(({ id }, at) => children.findIndex((child) => child.id === id) !== at)
  if (repeated !== undefined) return `{duplicate_child_name,${repeated.id}}`
  const option = auto_shutdown === 'never' ? '{auto_shutdown,never}' : '{restart,permanent}'
  return `{bad_combination,[${option},{significant,true}]}`
}

/** Returns the answer of a supervisor or registry, or its error as OTP returns it. */
async function answered(ask: () => Promise<unknown>, isAdded = false): Promise<unknown> {
  try {
    return await ask()
  } catch (error) {
    if (isTroupeError(error, 'FULL')) return ['error', 'max_children']
    if (!isTroupeError(error, 'CONFLICT', 'ACTOR_ENDED')) return failing(() => Promise.reject(error))
    const { state, actor, reason, key } = error.details
    const isOfChild = 'child' in error.details
    if (error.code === 'ACTOR_ENDED' && !isOfChild) throw new CallFailure(reason)
    if (isOfChild) return ['error', isAdded ? [reason, 'child'] : reason]
    if (key !== undefined) return ['error', ['already_registered', actor]]
    return ['error', actor === undefined ? state : ['already_started', actor]]
  }
}
