/** Provides the facets with which operators look at queues in Redis, and change them. */

import { decodeHeaders } from '../../base/binary/headers.ts'
import type {
  CallOptions,
  InspectedMessage,
  MessageState,
  Messages,
  NamedQueue,
  PeekRange,
  QueueAdmin,
  QueueStats,
  RedriveFilter,
} from '../../contract/contract.ts'
import { checkUnused } from '../../contract/errors.ts'
import { sentAtOf } from './consumer.ts'
import type { RedisLink } from './link.ts'
import type { RedisKeys } from './names.ts'
import type { QueueScripts } from './queue-calls.ts'
import { bytesOf, listOf, numberOf, type Reply, textOf } from './reply.ts'

/** The most message ids that one call of a Lua script gets. */
const MOST_IDS = 500

export class RedisQueueAdmin implements QueueAdmin, Messages {
  readonly #link: RedisLink
  readonly #names: RedisKeys
  readonly #scripts: QueueScripts

  constructor(link: RedisLink, names: RedisKeys, scripts: QueueScripts) {
    this.#link = link
    this.#names = names
    this.#scripts = scripts
  }

  async queues(options: CallOptions): Promise<readonly NamedQueue[]> {
    const list = (signal: AbortSignal): Promise<Reply> =>
      this.#link.command(this.#names.queues, (client) => client.smembers(this.#names.queues), signal)
    const names = listOf(await this.#link.calls.run(options, list)).map(textOf)
    return names.sort().map((name) => ({ name }))
  }

  async stats(queue: string, options: CallOptions): Promise<QueueStats> {
    const reply = listOf(await this.#scripts.run('stats', { name: queue }, [], options))
    const [waiting = 0, delayed = 0, leased = 0, dead = 0, isPaused = 0, oldestWaitingMs = 0] = reply.map(numberOf)
    const consumers = listOf(reply[6]).map((each) => {
      const [consumer, lastPollMs, unsettled, oldestUnsettledMs] = listOf(each)
      return {
        consumer: textOf(consumer),
        lastPollMs: numberOf(lastPollMs),
        unsettled: numberOf(unsettled),
        oldestUnsettledMs: numberOf(oldestUnsettledMs),
      }
    })
    return { waiting, delayed, leased, dead, isPaused: isPaused === 1, oldestWaitingMs, consumers }
  }

  async pause(queue: string, isPaused: boolean, options: CallOptions): Promise<void> {
    await this.#scripts.run('pause', { name: queue }, [isPaused ? 1 : 0], options)
  }

  purge(queue: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.#link.calls.run(options, async (signal) => {
      const sets = [...(what === 'dead' ? [] : ['live']), ...(what === 'waiting' ? [] : ['dead'])]
      let purged = 0
      for (const set of sets) {
        for (let [last, count] = ['', 1]; count > 0; purged += count) {
          const reply = listOf(await this.#scripts.run('purge', { name: queue }, [set, last], untilEnd(signal)))
          last = textOf(reply[0])
          count = numberOf(reply[1])
        }
      }
      return purged
    })
  }

  delete(queue: string, options: CallOptions): Promise<number> {
    return this.#link.calls.run(options, async (signal) => {
      const count = numberOf(await this.#scripts.run('delete', { name: queue }, [], untilEnd(signal)))
      if (count < 0) checkUnused(`queue '${queue}'`, { consumers: -count })
      await this.#link.command(this.#names.queues, (client) => client.srem(this.#names.queues, queue), signal)
      return count
    })
  }

  async *peek(
    queue: string,
    state: 'waiting' | 'delayed' | 'dead',
    { limit, after = '0', ...options }: CallOptions & PeekRange,
  ): AsyncGenerator<InspectedMessage, void> {
    for (let [left, from] = [limit, after]; left > 0;) {
      const most = Math.min(left, 100)
      const [next, found] = listOf(await this.#scripts.run('peek', { name: queue }, [state, most, from], options))
      const messages = listOf(found).map(inspected)
      yield* messages
      left -= messages.length
      from = textOf(next) || (messages.length === most ? (messages.at(-1)?.id ?? '') : '')
      if (from === '') return
    }
  }

  async time(queue: string, options: CallOptions): Promise<number> {
    return numberOf(await this.#scripts.run('time', { name: queue }, [], options))
  }

  async inspect(queue: string, id: string, options: CallOptions): Promise<InspectedMessage | undefined> {
    const reply = await this.#scripts.run('inspect', { name: queue }, [id], options)
    return reply === null ? undefined : inspected(reply)
  }

  async move(queue: string, id: string, { dueAt }: { readonly dueAt: number }, options: CallOptions): Promise<boolean> {
    return numberOf(await this.#scripts.run('move', { name: queue }, [id, Math.ceil(dueAt)], options)) === 1
  }

  async remove(queue: string, id: string, options: CallOptions): Promise<boolean> {
    return numberOf(await this.#scripts.run('remove', { name: queue }, [id], options)) === 1
  }

  redrive(queue: string, filter: RedriveFilter, options: CallOptions): Promise<number> {
    return this.#link.calls.run(options, async (signal) => {
      const call = untilEnd(signal)
      let count = 0
      if ('ids' in filter) {
        for (let at = 0; at < filter.ids.length; at += MOST_IDS) {
          const given = [0, '', '0', ...filter.ids.slice(at, at + MOST_IDS)]
          count += numberOf(listOf(await this.#scripts.run('redrive', { name: queue }, given, call))[1])
        }
        return count
      }
      for (let after = '0'; after !== '' && count < filter.limit;) {
        const most = Math.min(filter.limit - count, Number.MAX_SAFE_INTEGER)
        const reply = await this.#scripts.run('redrive', { name: queue }, [most, filter.reason ?? '', after], call)
        after = textOf(listOf(reply)[0])
        count += numberOf(listOf(reply)[1])
      }
      return count
    })
  }
}

function untilEnd(signal: AbortSignal): CallOptions {
  return { signal, timeout: Number.POSITIVE_INFINITY }
}

/**
 * Reads a message for people.
 *
 * @param reply of `show` in the scripts
 */
function inspected(reply: Reply): InspectedMessage {
  const [id, state, key, headers, payload, priority, due, attempts, ...rest] = listOf(reply)
  const [first, last, progress, death, diedAt, consumer, begun] = rest
  const sentAt = sentAtOf(textOf(id))
  return {
    id: textOf(id),
    key: textOf(key),
    state: textOf(state) as MessageState,
    payload: bytesOf(payload) ?? new Uint8Array(0),
    headers: decodeHeaders(bytesOf(headers) ?? new Uint8Array(0)),
    attempts: numberOf(attempts),
    sentAt,
    dueAt: due === null ? sentAt : numberOf(due),
    priority: numberOf(priority),
    death: death === null ? undefined : (textOf(death) as NonNullable<InspectedMessage['death']>),
    ...(diedAt !== null && { diedAt: numberOf(diedAt) }),
    firstError: bytesOf(first),
    lastError: bytesOf(last),
    progress: bytesOf(progress),
    result: undefined,
    ...(consumer !== null && {
      holder: { consumer: textOf(consumer), attempt: numberOf(attempts) + 1, startedAt: numberOf(begun) },
    }),
  }
}
