/** Provides the administration of queues in SQS, which counts messages only approximately. */

import type { QueueAttributeName } from '@aws-sdk/client-sqs'
import { TroupeError } from '../../base/error.ts'
import { allSteps, inSteps } from '../../call/steps.ts'
import type { CallOptions, NamedQueue, QueueAdmin, QueueStats } from '../../contract/contract.ts'
import { checkUnused } from '../../contract/errors.ts'
import type { Consumers } from '../shared/queue/consumers.ts'
import type { SqsCatalog } from './catalog.ts'
import type { SqsClient } from './client.ts'
import { deadName, sqsName, troupeName } from './queue-name.ts'

const PAGE = 1000
const COUNTS = {
  waiting: 'ApproximateNumberOfMessages',
  delayed: 'ApproximateNumberOfMessagesDelayed',
  leased: 'ApproximateNumberOfMessagesNotVisible',
} as const satisfies Record<string, QueueAttributeName>
type Counts = Record<keyof typeof COUNTS, number>

/** The addresses of a queue and of its dead letters, as far as they exist. */
interface QueueUrls {
  readonly live: string | undefined
  readonly dead: string | undefined
}

export class SqsQueueAdmin implements QueueAdmin {
  readonly #client: SqsClient
  readonly #catalog: SqsCatalog
  /** The consumers of this program. The engine does not name those of others. */
  readonly #consumers: Consumers

  constructor(client: SqsClient, catalog: SqsCatalog, consumers: Consumers) {
    this.#client = client
    this.#catalog = catalog
    this.#consumers = consumers
  }

  queues(options: CallOptions): Promise<readonly NamedQueue[]> {
    return this.#client.run(options, async (signal) => {
      const names = new Set<string>()
      for (let token: string | undefined, isFirst = true; isFirst || token !== undefined; isFirst = false) {
        const request = { MaxResults: PAGE, ...(token !== undefined && { NextToken: token }) }
        const { QueueUrls: urls = [], NextToken } = await this.#client.send(
          (sqs, end) => sqs.listQueues(request, end),
          signal,
        )
        for (const url of urls) names.add(troupeName(url.slice(url.lastIndexOf('/') + 1)))
        token = NextToken
      }
      return [...names].sort().map((name) => ({ name }))
    })
  }

  stats(queue: string, options: CallOptions): Promise<QueueStats> {
    return this.#client.run(options, async (signal) => {
      const urls = await this.#urlsOf(queue, signal)
      const [live, dead] = await Promise.all([this.#count(urls.live, signal), this.#count(urls.dead, signal)])
      return {
        ...live,
        dead: sum(dead),
        isPaused: false,
        oldestWaitingMs: 0,
        consumers: this.#consumers.statusOf(queue),
        unknown: ['oldestWaitingMs', 'consumers'],
      }
    })
  }

  /** Refuses to pause a queue. The driver lacks `queues.pause`, so that nobody calls this method. */
  async pause(): Promise<void> {
    throw new TroupeError('UNSUPPORTED', 'SQS cannot pause a queue: end its workers')
  }

  purge(queue: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.#client.run(options, async (signal) => {
      const { live, dead } = await this.#urlsOf(queue, signal)
      const urls = [what === 'dead' ? undefined : live, what === 'waiting' ? undefined : dead]
      const purged = urls
        .filter((url) => url !== undefined)
        .map((url) =>
          this.#countThen(url, signal, (QueueUrl) =>
            this.#client.send((sqs, end) => sqs.purgeQueue({ QueueUrl }, end), signal),
          ),
        )
      return (await allSteps(purged)).reduce((all, count) => all + count, 0)
    })
  }

  delete(queue: string, options: CallOptions): Promise<number> {
    return this.#client.run(options, async (signal) => {
      checkUnused(`queue '${queue}'`, { consumers: this.#consumers.statusOf(queue).length })
      const { live, dead } = await this.#urlsOf(queue, signal)
      const remove = (QueueUrl: string): Promise<unknown> =>
        this.#client.send((sqs, end) => sqs.deleteQueue({ QueueUrl }, end), signal)
      return inSteps(async (step) => {
        let deleted = 0
        for (const url of [live, dead])
          if (url !== undefined) deleted += await step(this.#countThen(url, signal, remove))
        this.#catalog.forget(queue)
        return deleted
      })
    })
  }

  /** Counts the messages of a queue, acts on it, and resolves with their number. */
  async #countThen(url: string, signal: AbortSignal, act: (url: string) => Promise<unknown>): Promise<number> {
    const counts = await this.#count(url, signal)
    await act(url)
    return sum(counts)
  }

  async #count(url: string | undefined, signal: AbortSignal): Promise<Counts> {
    const found = url === undefined ? {} : await this.#catalog.attributesOf(url, Object.values(COUNTS), signal)
    const count = (name: keyof typeof found): number => Number(found[name] ?? 0)
    return { waiting: count(COUNTS.waiting), delayed: count(COUNTS.delayed), leased: count(COUNTS.leased) }
  }

  async #urlsOf(queue: string, signal: AbortSignal): Promise<QueueUrls> {
    const [ordered, plain] = await this.#catalog.urlsOf(queue, signal)
    const live = ordered ?? plain
    if (live === undefined) return { live, dead: undefined }
    return { live, dead: await this.#catalog.urlOf(deadName(sqsName(queue, ordered !== undefined)), signal) }
  }
}

function sum({ waiting, delayed, leased }: Counts): number {
  return waiting + delayed + leased
}
