/** Translates the names of topics and consumer groups between Troupe and Kafka. */

import { badArgument } from '../../base/argument.ts'

/**
 * Matches an escaped character. Kafka allows letters, digits and `. _ -` in the name of a topic, so other characters of
 * Troupe's names are escaped.
 */
const ESCAPED = /_x([0-9a-f]{2})_/g
const NAME_LIMIT = 249

/**
 * Returns the name of a topic in Kafka. It differs from Troupe's only for names with a namespace, a placement, a colon
 * or a slash. Throws `INVALID_ARGUMENT` if the name is too long for Kafka, or looks like an escaped one.
 */
export function kafkaTopic(name: string): string {
  if (/^[\w.-]+$/.test(name) && name.length <= NAME_LIMIT && !name.includes('_x')) return name
  const escaped = name.replace(/[^\w.-]/g, (character) => `_x${character.charCodeAt(0).toString(16)}_`)
  if (escaped.length > NAME_LIMIT)
    throw badArgument('the name of a topic in Kafka', `at most ${NAME_LIMIT} characters`, escaped)
  if (ownTopic(escaped) !== name)
    throw badArgument(
      'the name of a topic in Kafka',
      "free of '_x' and two hex digits before '_', ':', '/' or '@'",
      name,
    )
  return escaped
}

/** Returns the name that applications use for a topic of Kafka. */
export function ownTopic(kafkaName: string): string {
  return kafkaName.replace(ESCAPED, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)))
}

/**
 * Returns the id of a consumer group in Kafka. Groups of different topics are independent, even if they have the same
 * name.
 */
export function kafkaGroup(topic: string, group: string): string {
  return `${group}@${topic}`
}

/** Returns the name of a group of this topic; undefined if the group belongs to another topic or another program. */
export function ownGroup(topic: string, kafkaId: string): string | undefined {
  const ending = `@${topic}`
  return kafkaId.endsWith(ending) ? kafkaId.slice(0, -ending.length) : undefined
}
