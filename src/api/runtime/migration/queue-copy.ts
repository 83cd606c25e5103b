/** Copies the queues of a frozen source with their messages and schedules, and reads them back. */

import { TroupeError } from '../../../base/error.ts'
import type { MovedItem, MovedMessage, MovedQueue, MovedWindow, ScheduleStatus } from '../../../contract/contract.ts'
import { MOST_HOLDS } from '../../../contract/convention/hold.ts'
import { workflowOfQueue } from '../../workflow/queue-name.ts'
import { type Comparison, Digest, type Sum, spelled } from './digest.ts'
import { withOrigin } from './origin.ts'
import { type Load, type MigrationPorts, migrationOf } from './side.ts'

type Page = readonly (MovedMessage | MovedWindow)[]
type Pauses = Map<string, Pick<MovedQueue, 'isPaused' | 'pausedKeys'>>

export async function copyQueues(ports: MigrationPorts, load: Load, pauses: Pauses): Promise<Comparison[]> {
  const { source, target, call, onProgress } = ports
  const queues = await migrationOf(source).queues(call)
  await load(queues.map((queue) => ({ ...queue, isPaused: false, ...pauses.get(queue.name) })))
  const [sent, found] = [new Digest(), new Digest()]
  const loader = new FlowsFirst(ports, load)
  for (const { name } of queues) {
    for await (const read of migrationOf(source).messages(name, call)) {
      const page = read.map(copyOf)
      await loader.load(page)
      addMessages(sent, page, loader)
      onProgress(`copying the queue '${name}': ${sent.sum.count} messages of all queues`)
    }
    for await (const page of migrationOf(target).messages(name, call)) addMessages(found, page, loader)
  }
  const schedules = await source.driver.schedules.schedules(call)
  await load(schedules.map((schedule): MovedItem => ({ ...schedule, type: 'schedule' })))
  const copies = await target.driver.schedules.schedules(call)
  return [
    { what: 'messages', source: sent.sum, target: found.sum },
    { what: 'schedules', source: sumOfSchedules(schedules), target: sumOfSchedules(copies) },
  ]
}

/** Needs a source that is not frozen yet. `paused` has the queues that were paused before the migration has paused all. */
export async function pausesOf({ source, call }: MigrationPorts, paused: readonly string[] = []): Promise<Pauses> {
  const pauses: Pauses = new Map(paused.map((name) => [name, { isPaused: true }]))
  for (const { name, held } of (await source.driver.queueAdmin.overview?.(call)) ?? []) {
    if (held === undefined) continue
    const { holds = [] } = await source.driver.queueAdmin.stats(name, call)
    const rule = `a migration copies fewer than ${MOST_HOLDS.stats} holds of a queue, and '${name}' has at least so many: resume some keys`
    if (holds.length >= MOST_HOLDS.stats) throw new TroupeError('TOO_LARGE', rule)
    const pausedKeys = holds.flatMap(({ key, until }) => (until === undefined ? key : []))
    pauses.set(name, { isPaused: paused.includes(name), pausedKeys })
  }
  return pauses
}

function copyOf(item: Page[number]): Page[number] {
  if (item.type !== 'message') return item
  // A message without a key gives its id to the run that it starts, so its copy needs that id as its key.
  const isStart = item.key === '' && workflowOfQueue(item.queue)?.hasStarts === true
  return isStart ? { ...item, key: item.id } : withOrigin(item)
}

/** Loads each flow before its children, also if they are in a queue that is copied earlier. */
class FlowsFirst {
  readonly #ports: MigrationPorts
  readonly #load: Load
  readonly #flows = new Set<string>()
  readonly #searched = new Set<string>()

  constructor(ports: MigrationPorts, load: Load) {
    this.#ports = ports
    this.#load = load
  }

  async load(page: Page): Promise<void> {
    const { source, call } = this.#ports
    const parents = page.flatMap((item) => (item.type === 'message' ? item.parents : []))
    for (const { queue, flow } of parents) {
      if (this.#searched.has(queue) || this.#flows.has(`${queue} ${flow}`)) continue
      this.#searched.add(queue)
      for await (const other of migrationOf(source).messages(queue, call))
        await this.load(other.filter(isWaitingFlow).map(copyOf))
    }
    await this.#loadOnce(page)
  }

  /** Spells how a message is linked to flows that wait. The links to other flows have no effect, and may be lost. */
  linksOf({ flow, parents }: MovedMessage): unknown {
    const waiting = parents.filter((parent) => this.#flows.has(`${parent.queue} ${parent.flow}`))
    const links = waiting.map((parent) => `${parent.queue} ${parent.flow} ${parent.child} ${parent.ifDead}`)
    return [flow?.name, flow?.ends.map((end) => end?.state), links.sort()]
  }

  #loadOnce(page: Page): Promise<void> {
    const isNew = (item: Page[number]): boolean => {
      if (!isWaitingFlow(item)) return true
      const { size } = this.#flows
      return this.#flows.add(`${item.queue} ${item.flow?.name}`).size > size
    }
    return this.#load(page.filter(isNew))
  }
}

function isWaitingFlow(item: Page[number]): item is MovedMessage {
  return item.type === 'message' && item.flow?.ends.includes(undefined) === true
}

function addMessages(digest: Digest, page: Page, flows: FlowsFirst): void {
  for (const item of page) {
    if (item.type === 'window') continue
    const { queue, key, priority, attempts, death, deduplication, payload, headers } = item
    const links = flows.linksOf(item)
    digest.add(spelled(headers, queue, key, priority, attempts, death?.reason, deduplication, links), payload)
  }
}

function sumOfSchedules(schedules: readonly ScheduleStatus[]): Sum {
  const digest = new Digest()
  for (const { queue, id, missed, isPaused, payload, headers } of schedules)
    digest.add(spelled(headers, queue, id, missed, isPaused), payload)
  return digest.sum
}
