/** `troupe topics` and `troupe topic …`: publish and read records, and manage consumer groups. */

import { type TopicBatch, type TopicRecord, type TroupeTopic, topicPattern } from '../../../../api/message/topic.ts'
import { defined, invalidArgument, unknownName } from '../../../../base/argument.ts'
import { ignoring } from '../../../../base/error.ts'
import type { GroupOffsets, NamedTopic, Position } from '../../../../contract/contract.ts'
import { OMITTED } from '../../../../contract/convention/retention.ts'
import { matchesPattern, recordsBehind } from '../../../../contract/convention/topic.ts'
import { offsetOf, topicNamed } from '../../../operation/dataset.ts'
import { parseDuration, readTime } from '../../../operation/time-field.ts'
import {
  DELETE_GROUP,
  DELETE_TOPIC,
  LIST_GROUPS,
  LIST_TOPICS,
  PUBLISH_RECORD,
  RESET_GROUP,
} from '../../../operation/topics.ts'
import { callOptions, onCluster, UNTIMED_FLAGS } from '../../client/client-command.ts'
import { knownTopic } from '../../client/dataset.ts'
import { CONFIRMED, commandOf, ON_CLUSTER, onSubject, type Target } from '../../client/operation-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { listing, type Result } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { elapsed, row, show } from '../../terminal/text.ts'

const OFFSETS = /^\d+:\d+(,\d+:\d+)*$/
const PATTERN = /[*>]/
const POSITIONS = 'earliest, latest, a time, how long ago (10m), or PARTITION:OFFSET,…'

export const ON_TOPIC: Target<TroupeTopic<unknown>> = onSubject((client, line) =>
  knownTopic(client, line.parameter(0), callOptions(line)),
)
/** The topic need not exist. Its rules are read after the value has arrived: older rules could undo a change. */
const ON_ANY_TOPIC = onSubject<Pick<TroupeTopic<unknown>, 'publish'>>((client, line) => ({
  publish: async (value, options) =>
    client.topic(await topicNamed(client, line.parameter(0), callOptions(line))).publish(value, options),
}))

const list = commandOf(LIST_TOPICS, ON_CLUSTER, {
  name: 'topics',
  parameters: [],
  examples: [['troupe topics', 'one line per topic, with its retention']],
  notes: ['A topic exists after the first record was published to it, or a subscriber has read it.'],
  run: async ({ perform }) => {
    const found = await perform()
    return listing(found, 'there are no topics', [['TOPIC', 'PARTITIONS', 'KEEPS'], ...found.map(topicRow)])
  },
})

const publish = commandOf(PUBLISH_RECORD, ON_ANY_TOPIC, {
  name: 'topic publish',
  parameters: ['TOPIC', 'VALUE'],
  names: { headers: 'header' },
  flags: VALUE_FLAGS,
  examples: [
    [`troupe topic publish orders '{"id":7}' --json-value --key customer-9`, 'an object'],
    ['troupe topic publish orders - < order.txt', 'the text from standard input'],
  ],
  notes: [
    `Prints partition and offset when a majority has the record on disk (or as the durability of the cluster says). An
existing topic keeps its options; a new one has 8 partitions and no retention.`,
  ],
  run: async ({ perform, line, terminal }) => {
    const published = await perform({ value: await givenValue(line, 1, terminal) })
    const [{ partition, receipt }, offset] = [published, offsetOf(published)]
    const facts = { topic: line.parameter(0), partition, offset, receipt }
    return { json: facts, text: `partition ${partition}, offset ${offset ?? 'unknown'}` }
  },
})

const tail: Command = {
  name: 'topic tail',
  summary: 'print records as they arrive, until Ctrl-C',
  parameters: ['TOPIC'],
  flags: {
    from: { value: 'POSITION', help: `begin at ${POSITIONS}; default latest` },
    group: {
      value: 'GROUP',
      help: 'read as a member of this consumer group, and commit what was printed',
    },
    limit: { value: 'N', help: 'end after N records' },
    ...UNTIMED_FLAGS,
  },
  examples: [
    ['troupe topic tail orders', 'from now on'],
    ['troupe topic tail orders --from earliest --limit 10', 'ten of the oldest records'],
    ['troupe topic tail orders --from 10m --json | jq .value', 'the last ten minutes, and what follows'],
    ["troupe topic tail 'shop.*'", 'all topics that match: * is one part between dots, > at the end one or more'],
    ['troupe topic tail orders --group audit', 'shared with other members of the group'],
  ],
  notes: ['Each line has partition:offset, key and value. Only the records of one partition are in order.'],
  awaits: (line) => `a record in ${line.parameter(0)}`,
  run: onCluster(tailTopics),
}

const groups = commandOf(LIST_GROUPS, ON_TOPIC, {
  name: 'topic groups',
  parameters: ['TOPIC'],
  examples: [['troupe topic groups orders', 'one line per group and partition']],
  notes: [
    `LAG is the number of offsets between the committed one and the end. A partition without an OWNER has no reader
now.`,
  ],
  run: async ({ perform, subject: topic }) => {
    const found = (await perform()).filter(({ group }) => isNamed(group))
    const heads = ['GROUP', 'PARTITION', 'COMMITTED', 'END', 'LAG', 'BEHIND', 'OWNER']
    return listing(found, `no group reads ${topic.name}`, [heads, ...found.flatMap(groupRows)])
  },
})

const reset = commandOf(RESET_GROUP, ON_TOPIC, {
  name: 'topic reset',
  parameters: ['TOPIC', 'GROUP'],
  flags: { to: { value: 'POSITION', help: POSITIONS }, new: { help: 'accept a group that has never read the topic' } },
  examples: [
    ['troupe topic reset orders billing --to earliest', 'read all records again'],
    ['troupe topic reset orders billing --to 2031-12-24T18:00Z', 'read all records since then again'],
    ['troupe topic reset orders billing --to 0:120,1:95', 'set these partitions; the others stay where they are'],
  ],
  notes: [
    `Fails with CONFLICT while the group has members: end them first. An unknown group is refused if the topic has
others, because its name is probably misspelt.`,
  ],
  run: async ({ perform, subject: topic, input: { group }, line }) => {
    const to = positionOf(line, 'to')
    if (to === undefined) throw line.wrong(`'topic reset' needs --to: ${POSITIONS}`)
    const known = (await topic.groups(callOptions(line))).map((each) => each.group).filter(isNamed)
    if (known.length > 0 && !known.includes(group) && !line.has('new')) {
      throw invalidArgument(
        `${unknownName(`${topic.name} has no group`, group, known)} (add --new to begin a new group)`,
      )
    }
    await perform({ to })
    const [found] = (await topic.groups(callOptions(line))).filter((each) => each.group === group)
    const text = `${group} continues at ${found?.partitions.map(offsetText).join(', ')}`
    return { json: { topic: topic.name, ...found }, text }
  },
})

const deleteGroup = commandOf(DELETE_GROUP, ON_TOPIC, {
  name: 'topic delete-group',
  parameters: ['TOPIC', 'GROUP'],
  examples: [['troupe topic delete-group orders billing', 'a later subscription begins a new group of this name']],
  notes: ['Fails with CONFLICT while the group has members, unless --force is given.'],
  run: async ({ perform, subject: topic, input: { group } }) => {
    const json = { topic: topic.name, group, existed: await perform() }
    if (json.existed) return { json, text: 'deleted' }
    return { json, note: `${topic.name} has no group '${group}'`, exitCode: EXIT.failed }
  },
})

const remove = commandOf(DELETE_TOPIC, ON_TOPIC, {
  name: 'topic delete',
  parameters: ['TOPIC'],
  ...CONFIRMED,
  examples: [['troupe topic delete orders --yes', 'with its options and consumer groups']],
  notes: ['Fails with CONFLICT while a consumer group has members: end them first.'],
  run: async ({ perform, subject: topic }) => {
    await perform()
    return { json: { topic: topic.name }, text: 'deleted' }
  },
})

export const TOPIC_COMMANDS: readonly Command[] = [list, publish, tail, groups, reset, deleteGroup, remove]

async function* tailTopics(client: Client, line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const signal = terminal.interruption()
  const batches = await batchesOf(client, line, { terminal, signal })
  const isPattern = PATTERN.test(line.parameter(0))
  let left = line.count('limit', 1) ?? Number.POSITIVE_INFINITY
  try {
    for await (const batch of batches) {
      const printed = Math.min(left, batch.records.length)
      const records = batch.records.slice(0, printed)
      // A group prints one by one, so that it learns before its commit that the reader of a pipe has left.
      for (const some of line.has('group') ? records.map((record) => [record]) : [records])
        yield { jsonLines: some, text: () => some.values().map((record) => recordText(record, isPattern)) }
      // Commit the batch only if all its records were printed: without a commit, the others are delivered again.
      if (printed === batch.records.length) await batch.commit().catch(throwUnlessFenced)
      left -= printed
      if (left <= 0) break
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

/** If this member has lost a partition, its group reads the batch again. */
const throwUnlessFenced = ignoring('FENCED')

async function batchesOf(
  client: Client,
  line: CommandLine,
  { terminal, signal }: { readonly terminal: Terminal; readonly signal: AbortSignal },
): Promise<AsyncIterable<TopicBatch<unknown>>> {
  const name = line.parameter(0)
  const from = positionOf(line, 'from')
  const group = line.text('group')
  const options = { signal, ...defined({ from }) }
  if (!PATTERN.test(name)) {
    const topic = await knownTopic(client, name, {})
    if (group === undefined) return topic.subscribe(options)
    // With `--limit`, batches of one record let the group continue right after the last printed one.
    return topic.subscribe({ ...options, group, ...(line.has('limit') ? { batch: 1 } : {}) })
  }
  if (group !== undefined) throw line.wrong('--group needs the name of one topic, not a pattern')
  topicPattern(name)
  const topics = await client.cluster.topics({})
  if (!topics.some((topic) => matchesPattern(name, topic.name))) {
    terminal.printError(`no topic matches '${name}' yet: waiting for one ('troupe topics' lists them)`)
  }
  return client.subscribe(name, options)
}

/** Shows a record as a line. For a pattern of topics, each line begins with the name of the topic. */
function recordText({ topic, partition, offset, key, value }: TopicRecord<unknown>, isPattern: boolean): string {
  return row(...(isPattern ? [topic] : []), `${partition}:${offset}`, key, show(value))
}

function topicRow({ name, rules }: NamedTopic): readonly string[] {
  const limits = [
    ...(Number.isFinite(rules.keepMs) ? [elapsed(rules.keepMs)] : []),
    ...(rules.keepMs === OMITTED.keepMs ? ['longer if uncommitted'] : []),
    ...(Number.isFinite(rules.keepCount) ? [`${rules.keepCount} records per partition`] : []),
    ...(Number.isFinite(rules.keepBytes) ? [`${rules.keepBytes} bytes per partition`] : []),
    ...(rules.compact ? ['the newest record of each key'] : []),
  ]
  return [name, String(rules.partitions), limits.length === 0 ? 'everything' : limits.join(', ')]
}

function groupRows({ group, members, partitions }: GroupOffsets): readonly string[][] {
  return partitions.map((progress) => {
    const { partition, committed, end, lagMs } = progress
    const owner = members.find((member) => member.partitions.includes(partition))?.member ?? '-'
    const lag = recordsBehind(progress)
    return [group, String(partition), String(committed), String(end), String(lag), elapsed(lagMs), owner]
  })
}

/**
 * Whether the user has named the group. A subscription without a group gets one with a generated name, which begins
 * with `~`.
 */
function isNamed(group: string): boolean {
  return !group.startsWith('~')
}

function offsetText({ partition, committed }: GroupOffsets['partitions'][number]): string {
  return `${partition}:${committed}`
}

function positionOf(line: CommandLine, flag: string): Position | undefined {
  const text = line.text(flag)
  if (text === undefined || text === 'earliest' || text === 'latest') return text
  if (OFFSETS.test(text)) {
    const offsets = text.split(',').map((place): readonly [number, bigint] => {
      const [partition, offset = ''] = place.split(':')
      return [Number(partition), BigInt(offset)]
    })
    return { offsets: new Map(offsets) }
  }
  const ago = /[a-z]$/.test(text) ? parseDuration(text) : undefined
  const time = ago === undefined ? readTime(text) : Date.now() - ago
  if (time !== undefined) return { time }
  throw line.wrong(`--${flag} must be ${POSITIONS}, got '${text}'`)
}
