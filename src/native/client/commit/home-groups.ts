/**
 * Sorts a program's commits that send the same key by their homes. Those of one home share the key in its shard, so they
 * take as long together as one alone. The groups only save time: the shard keeps the order without them.
 */

import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { Deadline } from './requests.ts'

/** In the shard, each commit of a group may wait for each of the group before it. */
const MOST_COMMITS = 256
/** How long a group holds up the next one, because its commits may wait for something else. */
const LONGEST_MS: Millis = 1000

interface Group {
  readonly home: number
  /** The commits that have joined and not ended. */
  size: number
  readonly begun: Promise<void>
  readonly begin: () => void
  timer?: Timer
}

export class HomeGroups {
  readonly #ports: TimePorts
  /** The groups of each key. The first one runs. */
  readonly #lines = new Map<string, Group[]>()

  constructor(ports: TimePorts) {
    this.#ports = ports
  }

  /** Calls `commit` once its group runs, or half of its time has passed. */
  async run<Result>(key: string, home: number, deadline: Deadline, commit: () => Promise<Result>): Promise<Result> {
    const line = this.#lines.get(key) ?? []
    this.#lines.set(key, line)
    // Nobody joins the running group while others wait.
    const isOpen = (one: Group, at: number): boolean =>
      one.home === home && one.size < MOST_COMMITS && (at > 0 || line.length === 1)
    const group = line.find(isOpen) ?? this.#add(key, line, home)
    group.size++
    try {
      if (group !== line[0]) await this.#wait(group, deadline)
      return await commit()
    } finally {
      if (--group.size === 0) this.#remove(key, line, group)
    }
  }

  #add(key: string, line: Group[], home: number): Group {
    const { promise: begun, resolve: begin } = Promise.withResolvers<void>()
    const group = { home, size: 0, begun, begin }
    line.push(group)
    this.#advance(key, line)
    return group
  }

  async #wait({ begun }: Group, { left, signal }: Deadline): Promise<void> {
    const { clock, scheduler } = this.#ports
    let timer: Timer | undefined
    const late = new Promise<void>((resolve) => {
      timer = scheduler.at(clock.now() + left / 2, resolve)
    })
    await orAborted(Promise.race([begun, late]), signal).finally(() => timer?.cancel())
  }

  #remove(key: string, line: Group[], group: Group): void {
    if (!line.includes(group)) return
    group.timer?.cancel()
    line.splice(line.indexOf(group), 1)
    this.#advance(key, line)
  }

  /** Begins the first group, and limits its time if another one waits. */
  #advance(key: string, line: Group[]): void {
    const { clock, scheduler } = this.#ports
    const [first, second] = line
    if (first === undefined) this.#lines.delete(key)
    else if (second !== undefined)
      first.timer ??= scheduler.at(clock.now() + LONGEST_MS, () => this.#remove(key, line, first))
    first?.begin()
  }
}
