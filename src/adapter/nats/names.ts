/** Makes the names of streams and subjects in NATS: the queue `orders` has the subject `troupe.queues.orders`. */

import { createHash } from 'node:crypto'

/** The longest part of a stream's name. NATS limits the whole name to 255 characters. */
const LONGEST_PART = 180

export class NatsNames {
  readonly prefix: string

  /** @param prefix the beginning of the names of all subjects and streams; in streams, `-` replaces each dot */
  constructor(prefix: string) {
    this.prefix = prefix
  }

  queue(name: string): QueueNames {
    const part = partOf(name)
    const subject = `${this.prefix}.queues.${part}`
    return { stream: this.#stream('queues', part), subject, later: `${subject}.later`, returned: `${subject}.returned` }
  }

  topic(name: string): TopicNames {
    const part = partOf(name)
    return { stream: this.#stream('topics', part), subject: `${this.prefix}.topics.${part}` }
  }

  /** Returns the stream that keeps the consumer groups of a topic, with the beginning of their subjects. */
  groups(topic: string): TopicNames {
    const part = partOf(topic)
    return { stream: this.#stream('groups', part), subject: `${this.prefix}.groups.${part}` }
  }

  #stream(kind: string, part: string): string {
    return `${this.prefix.replaceAll('.', '-')}-${kind}-${part}`
  }
}

/** The names that belong to a queue. */
export interface QueueNames {
  readonly stream: string
  /** The subject to which programs send messages. */
  readonly subject: string
  /** The beginning of the subjects of messages that wait for their time. */
  readonly later: string
  /** The beginning of the subjects that count how often workers have returned a message. */
  readonly returned: string
}

/** The names that belong to a topic. */
export interface TopicNames {
  readonly stream: string
  /** The beginning of the subjects of the partitions, which end with the partitions' numbers. */
  readonly subject: string
}

/**
 * Makes a part of a name: writes characters that streams or subjects cannot have as `=2E`, and shortens long names with
 * a hash.
 */
export function partOf(name: string): string {
  const part = name.replace(/[^A-Za-z0-9_-]/gu, (character) =>
    [...Buffer.from(character)].map((byte) => `=${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  )
  if (part.length <= LONGEST_PART) return part
  return `${part.slice(0, LONGEST_PART - 33)}-${createHash('sha256').update(name).digest('hex').slice(0, 32)}`
}
