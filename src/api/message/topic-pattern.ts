/** Subscriptions to all topics whose names match a pattern. */

import { badArgument, refuseUnknownOptions } from '../../base/argument.ts'
import type { MessageParts } from './parts.ts'
import { type PatternSubscribeOptions, type TopicBatch, topicPattern } from './topic.ts'
import { TopicHandle } from './topic-handle.ts'

const PATTERN_OPTIONS: ReadonlySet<string> = new Set(['signal', 'from', 'batch', 'onSkipped'])

export function subscribePattern(
  parts: MessageParts,
  pattern: string,
  options: PatternSubscribeOptions,
): AsyncIterable<TopicBatch<unknown>> {
  refuseUnknownOptions('troupe.subscribe', options, PATTERN_OPTIONS)
  const { from } = options
  if (typeof from === 'object' && from !== null && 'offsets' in from) {
    throw badArgument('from', "'earliest', 'latest' or { time } for a pattern", from, {
      remedy: 'offsets belong to one topic',
    })
  }
  return new TopicHandle(topicPattern(pattern), parts).subscribe(options)
}
