/**
 * Asks the HTTP servers of all nodes. The servers are actors in a room of their own, so applications do not see them.
 */

import type { ActorRef } from '../../../api/actor/process/actor-ref.ts'
import { defineActor } from '../../../api/actor/server/definition.ts'
import type { ActorSelf } from '../../../api/actor/server/self.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { Histograms, LatencyQuery } from '../../../telemetry/metric/latency.ts'
import type { Points } from '../../../telemetry/metric/series.ts'
import type { TraceFilter, TraceSummary } from '../../../telemetry/trace/summary.ts'
import { ignoreUnsupported } from '../../operation/dataset.ts'
import type { Gathered } from '../schema/answer/basic.ts'
import type { TaskItem } from '../schema/answer/tasks.ts'
import type { MemberQuestions } from './group-member.ts'
import type { Settlement } from './holdings.ts'
import type { TaskPlace } from './tasks.ts'
import type { TracePage, TraceQuestion } from './trace-pages.ts'

/**
 * The questions that the HTTP servers of the nodes answer to each other. The two servers may have different versions.
 */
export interface Questions extends MemberQuestions {
  /** Counters and gauges of the last minutes. */
  readonly series: { readonly input: SeriesQuery; readonly answer: Points }
  readonly latency: { readonly input: LatencyQuery; readonly answer: Histograms }
  /** Settles a message or changes a lock. A client holds it through the server that gets this question. */
  readonly settle: { readonly input: Settling; readonly answer: number }
  readonly tasks: { readonly input: TaskPlace; readonly answer: readonly TaskItem[] }
  readonly stopTask: { readonly input: TaskPlace & { readonly id: string }; readonly answer: boolean }
  /** The same as `settle`. Only servers of version 0.5.0 ask it. */
  readonly commit: { readonly input: Settling; readonly answer: number }
  readonly traces: { readonly input: TraceFilter; readonly answer: readonly TraceSummary[] }
  readonly trace: { readonly input: TraceQuestion; readonly answer: TracePage }
}

export interface SeriesQuery {
  readonly names: readonly string[]
  readonly minutes: number
}

export interface Settling extends Settlement {
  /** The dataset to which the receipt must belong, such as `queue:orders`. */
  readonly place: string
}

export type LocalAnswers = {
  readonly [Name in keyof Questions]: (
    input: Questions[Name]['input'],
  ) => Questions[Name]['answer'] | Promise<Questions[Name]['answer']>
}

export interface FromAll<Answer> extends Gathered {
  readonly answers: ReadonlyMap<string, Answer>
}

interface Meta {
  readonly node: string
  /** The `host:port` at which the server listens. */
  readonly http?: string | undefined
}

type Asking = { readonly ask: (self: ActorSelf<Partial<LocalAnswers>>, name: keyof Questions, input: never) => void }

/** The name of the room, and of the group and the actors in it. */
export const ROOM = 'troupe/http'
/** How much longer another server may need for a commit than for an answer from its memory. */
export const COMMIT_MS: Millis = 6_000
/** How long a server waits for the others: a node that hangs must not delay the answer much. */
const TIMEOUT_MS: Millis = 2_000

const SERVER = defineActor(ROOM, {
  state: (answers: Partial<LocalAnswers>) => answers,
  handlers: {
    ask: (self, name: keyof Questions, input: never) => {
      // While the server composes its answer, this actor goes on with other questions.
      const caller = self.hold()
      const answer = self.state[name] as ((input: never) => unknown) | undefined
      Promise.resolve(input)
        .then(answer ?? refuse)
        .then(
          (value) => caller.reply(value),
          (error: unknown) => caller.reject(error),
        )
    },
  } satisfies Asking,
})

export class PeerServers {
  /** The name of this server's node. The server of a program without a node has a name of its own, in brackets. */
  readonly self: string
  readonly #room: Troupe
  readonly #answers: Partial<LocalAnswers>
  /** The addresses of the other servers, as the last search has found them. */
  readonly #addresses = new Map<string, string>()
  #isSearching = false

  /**
   * Creates the part of a server that asks the others.
   *
   * @param room a Troupe in the room {@link ROOM}
   */
  constructor(self: string, room: Troupe, answers: Partial<LocalAnswers>) {
    this.self = self
    this.#room = room
    this.#answers = answers
  }

  /** Lets the other servers find this one. */
  async join(http?: string): Promise<void> {
    const actor = await this.#room.spawn(SERVER, { input: this.#answers })
    await this.#room.actors.group<unknown, Meta>(ROOM).join(actor, { meta: { node: this.self, http } })
  }

  /** Returns the known URLs of the other nodes' servers. Never waits for its search, because nodes may be down. */
  consoles(members: readonly { readonly node: string; readonly address: string }[]): Record<string, string> {
    if (members.length > 1 && !this.#isSearching) {
      this.#isSearching = true
      const end = (): boolean => (this.#isSearching = false)
      this.#members().then(end, end)
    }
    const urls = members.flatMap(({ node, address }) => {
      const http = node === this.self ? undefined : this.#addresses.get(node)
      const host = address.replace(/:\d+$/, '')
      return http === undefined ? [] : [[node, `http://${http.replace(/^(0\.0\.0\.0|\[::\])/, host)}/`]]
    })
    return Object.fromEntries(urls)
  }

  /**
   * Asks the HTTP servers of all nodes at once.
   *
   * @param expected the nodes of the cluster: those without an answer are silent
   */
  async ask<Name extends keyof Questions>(
    name: Name,
    input: Questions[Name]['input'],
    expected: readonly string[],
  ): Promise<FromAll<Questions[Name]['answer']>> {
    const answers = new Map<string, Questions[Name]['answer']>()
    const others = await this.#members()
    const own = Promise.resolve(input)
      .then(this.#own(name))
      .then((answer) => answers.set(this.self, answer))
    const asked = Array.from(others, async ([node, actor]) => {
      const answer = await callOf(actor, name, input)
      answers.set(node, answer as Questions[Name]['answer'])
    })
    await Promise.allSettled([own, ...asked])
    return { answers, silent: expected.filter((node) => !answers.has(node)) }
  }

  /**
   * Asks the HTTP server of one node. Rejects with `UNREACHABLE` if the node has no server.
   *
   * @param wait how long that server may wait before it answers
   */
  async askNode<Name extends keyof Questions>(
    node: string,
    name: Name,
    input: Questions[Name]['input'],
    wait: Millis = 0,
  ): Promise<Questions[Name]['answer']> {
    if (node === this.self) return this.#own(name)(input)
    const actor = (await this.#members()).get(node)
    if (actor === undefined) {
      throw new TroupeError(
        'UNREACHABLE',
        `the HTTP server of node '${node}' cannot be reached: try again. If that node has stopped, receive the message or acquire the lock again`,
      )
    }
    try {
      return (await callOf(actor, name, input, wait)) as Questions[Name]['answer']
    } catch (error) {
      if (!isTroupeError(error, 'ACTOR_ENDED', 'TIMEOUT')) throw error
      const text = `the HTTP server of node '${node}' has not answered, and may have carried out the request: try again`
      throw new TroupeError('OUTCOME_UNKNOWN', text, { cause: error })
    }
  }

  #own<Name extends keyof Questions>(name: Name): LocalAnswers[Name] {
    return this.#answers[name] ?? refuse
  }

  /** The HTTP servers of the other nodes, by the names of their nodes. */
  async #members(): Promise<ReadonlyMap<string, ActorRef<Asking>>> {
    const find = async () => this.#room.actors.group<unknown, Meta>(ROOM).members({ timeout: TIMEOUT_MS })
    // On an engine that connects no programs, this server is alone.
    const members = (await find().catch(ignoreUnsupported)) ?? []
    for (const { meta } of members) if (meta.http !== undefined) this.#addresses.set(meta.node, meta.http)
    const all = members.map(({ actor, meta }) => [meta.node, actor as unknown as ActorRef<Asking>] as const)
    return new Map(all.filter(([node]) => node !== this.self))
  }
}

function callOf(actor: ActorRef<Asking>, name: keyof Questions, input: unknown, wait: Millis = 0): Promise<unknown> {
  return actor.with({ timeout: wait + TIMEOUT_MS }).call.ask(name, input as never)
}

function refuse(): never {
  throw new TroupeError('VERSION_SKEW', 'this node runs an older version, which does not know the request: upgrade it')
}
