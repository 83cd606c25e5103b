/** Runs the scenarios about signals, links and monitors with each process in another program. */

import { readFileSync } from 'node:fs'
import { beforeAll, expect, test } from 'vitest'
import type { ActorRef } from '../../src/api/actor/process/actor-ref.ts'
import type { ProcessSelf } from '../../src/api/actor/process/plain.ts'
import type { ActorMonitor } from '../../src/api/actor/process/self.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { openRemoteWorld, type RemoteWorld } from '../unit/api/actor/remote-world.ts'
import { Command } from './runner/processes.ts'
import type { Trace } from './runner/run.ts'
import type { ProcessSpec, Scenario, Step } from './runner/scenario.ts'
import { Show } from './runner/show.ts'

function read(file: string): unknown {
  return JSON.parse(readFileSync(new URL(file, import.meta.url), 'utf8'))
}

const ACTS: ReadonlySet<string> = new Set(['exit', 'end', 'send', 'take', 'link', 'unlink', 'monitor', 'demonitor'])
/** In OTP, too, only a link to a dead process of the same node is an error of the call. */
const LOCAL = 'link-dead'
const traces = read('./traces.json') as Readonly<Record<string, Trace>>
const scenarios = (read('./scenarios.json') as readonly Scenario[]).filter(
  ({ id, processes, steps }) =>
    /^(signal|link|monitor)-/.test(id) &&
    id !== LOCAL &&
    processes.every(({ kind }) => kind === 'plain') &&
    steps.every((step) => ACTS.has(step.do) && typeof step.to !== 'object'),
)

let world: RemoteWorld
let programs: readonly Troupe[]
beforeAll(async () => {
  world = await openRemoteWorld()
  programs = ['n1', 'n2', 'n1', 'n2'].map((node) => world.open(node).troupe)
  await world.settled(Promise.all(programs.map((troupe) => troupe.actors.programs())))
})

interface Placed {
  readonly actor: ActorRef
  readonly troupe: Troupe
  /** The references of this program to all processes of the scenario. */
  readonly sees: Map<string, ActorRef>
}

class Play {
  readonly #placed = new Map<string, Placed>()
  readonly #alive = new Set<string>()
  readonly #monitors = new Map<string, ActorMonitor>()
  readonly #show = new Show((actor) => String(actor).split(' ')[0] ?? '')
  #events: string[] = []

  async begin(processes: readonly ProcessSpec[]): Promise<void> {
    for (const spec of [...processes, { id: 'tester', traps: true, keeps: true }]) await this.#start(spec)
    for (const { troupe, sees } of this.#placed.values()) {
      for (const [id, { actor }] of this.#placed) {
        const [found] = await world.settled(troupe.actors.find(actor.id))
        sees.set(id, required(found, id))
      }
    }
  }

  /** Does a step, and returns its events. Those of different programs have no order. */
  async do(step: Step): Promise<readonly string[]> {
    const id = step.of ?? step.by ?? 'tester'
    const { actor, sees } = required(this.#placed.get(id), id)
    actor.send(new Command((self) => this.#act(id, self as ProcessSelf, step, sees.get(step.to as string) as ActorRef)))
    await world.cluster.run(30)
    return this.#events.splice(0).sort()
  }

  get left(): string {
    return ['left', ...[...this.#alive].filter((id) => id !== 'tester').sort()].join(' ')
  }

  async #start({ id, traps = false, keeps = false }: ProcessSpec): Promise<void> {
    const body = async (self: ProcessSelf): Promise<void> => {
      self.trapExits = traps
      for (;;) {
        const message = await self.receive((each) => !keeps || each instanceof Command)
        if (message instanceof Command) message.run(self)
        else this.#events.push(`${id} got ${this.#show.message(message)}`)
      }
    }
    const troupe = required(programs[this.#placed.size % programs.length], 'a program')
    const actor = await world.settled(troupe.spawn(Object.defineProperty(body, 'name', { value: id })))
    this.#placed.set(id, { actor, troupe, sees: new Map() })
    this.#alive.add(id)
    void actor.ended().then((reason) => {
      this.#alive.delete(id)
      this.#events.push(`end ${id} ${this.#show.term(reason)}`)
    })
  }

  #act(id: string, self: ProcessSelf, step: Step, to: ActorRef): void {
    const acts: Readonly<Record<string, () => unknown>> = {
      exit: () => self.sendExit(to, step.reason),
      end: () => self.exit(step.reason),
      send: () => [step.text].flat().map((text) => to.send(text)),
      link: () => self.link(to),
      unlink: () => self.unlink(to),
      monitor: () => this.#monitors.set(to.id, self.monitor(to)),
      demonitor: () => this.#monitors.get(to.id)?.stop({ flush: step.flush === true }),
      take: () => {
        const message = self.take()
        this.#events.push(`${id} takes ${message === undefined ? 'nothing' : this.#show.message(message)}`)
      },
    }
    acts[step.do]?.()
  }
}

test('the scenarios that run between programs are at least 20', () => {
  expect(scenarios.length).toBeGreaterThanOrEqual(20)
})

test.each(scenarios)('between programs as on Erlang/OTP: $title', async ({ id, processes, steps }) => {
  const play = new Play()
  await play.begin(processes)
  const trace: (readonly string[])[] = []
  for (const step of steps) trace.push(await play.do(step))
  expect([...trace, [play.left]]).toEqual(traces[id]?.slice(1).map((events) => events.toSorted()))
})
