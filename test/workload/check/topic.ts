/**
 * Checks a topic by what its publishers, readers and group members saw: the same records at the same offsets, none
 * skipped, and commits that never go back.
 */

import type { Millis } from '../../../src/base/time.ts'

export interface PublishRecord {
  readonly type: 'publish'
  /** Unique in a history. */
  readonly content: string
  readonly invokedAt: Millis
  returnedAt: Millis
  outcome: 'ok' | 'failed' | 'unknown'
  partition: number
  offset: number | undefined
}

/** A batch of records from one partition that a reader got. */
export interface BatchRecord {
  readonly type: 'batch'
  /** Names the reader: one period in which a member owned the partition, or one subscription without a group. */
  readonly reader: string
  readonly isMember: boolean
  readonly partition: number
  /** The offset of the first record in the batch. */
  readonly offset: number
  readonly contents: readonly string[]
  readonly at: Millis
}

export interface CommitRecord {
  readonly type: 'commit'
  readonly reader: string
  readonly partition: number
  /** The offset of the next record to read. */
  readonly next: number
  readonly invokedAt: Millis
  returnedAt: Millis
  outcome: 'ok' | 'failed' | 'unknown'
}

/**
 * A state of the consumer group that was announced to its observers. These records are in the order of the
 * announcements.
 */
export interface GroupRecord {
  readonly type: 'group'
  readonly generation: number
  /** The owner of each partition; 0 for none. */
  readonly owners: readonly number[]
  /** The committed offset of each partition; 0 for none. */
  readonly committed: readonly number[]
}

/** The committed offset and the end of a partition after the run. */
export interface EndRecord {
  readonly type: 'end'
  readonly partition: number
  readonly committed: number
  readonly end: number
}

export type TopicEvent = PublishRecord | BatchRecord | CommitRecord | GroupRecord | EndRecord

/**
 * Checks the history of a topic. Returns a sentence for each broken promise. The group must have committed everything
 * at the end.
 */
export function checkTopic(history: readonly TopicEvent[]): readonly string[] {
  const publishes = history.filter((event) => event.type === 'publish')
  const batches = history.filter((event) => event.type === 'batch')
  const commits = history.filter((event) => event.type === 'commit')
  return [
    ...checkRecords(publishes, batches),
    ...checkPublishOrder(publishes),
    ...checkReaders(batches, commits),
    ...checkCommits(commits),
    ...checkOwners(history.filter((event) => event.type === 'group')),
    ...checkEnds(history, commits),
  ]
}

/**
 * Checks that all readers see the same records at the same offsets, each once, and that the group gets every accepted
 * record.
 */
function checkRecords(publishes: readonly PublishRecord[], batches: readonly BatchRecord[]): string[] {
  const broken: string[] = []
  const places = new Map<string, string>()
  const contents = new Map<string, string>()
  const handled = new Set<string>()
  const place = (content: string, partition: number, offset: number): void => {
    const at = `${partition}:${offset}`
    const other = contents.get(at) ?? content
    const elsewhere = places.get(content) ?? at
    if (other !== content) broken.push(`${at} is both ${other} and ${content}`)
    if (elsewhere !== at) broken.push(`${content} is both at ${elsewhere} and at ${at}`)
    contents.set(at, content)
    places.set(content, at)
  }
  for (const { content, partition, offset } of publishes) if (offset !== undefined) place(content, partition, offset)
  for (const { partition, offset, contents: read, isMember } of batches) {
    for (const [at, content] of read.entries()) {
      place(content, partition, offset + at)
      if (isMember) handled.add(content)
    }
  }
  const outcomes = new Map(publishes.map(({ content, outcome }) => [content, outcome]))
  for (const content of places.keys()) {
    const outcome = outcomes.get(content)
    if (outcome === undefined) broken.push(`nobody published ${content}`)
    if (outcome === 'failed') broken.push(`${content} is in the topic although its publish had failed`)
  }
  for (const [content, outcome] of outcomes) {
    if (outcome === 'ok' && !handled.has(content))
      broken.push(`${content} (${places.get(content)}) was never delivered to the group`)
  }
  return broken
}

/** Checks that a record which is published after another one was accepted has a higher offset in the same partition. */
function checkPublishOrder(publishes: readonly PublishRecord[]): string[] {
  return publishes.flatMap((later) => {
    const late = publishes.find(
      (earlier) =>
        earlier.partition === later.partition &&
        earlier.returnedAt <= later.invokedAt &&
        (earlier.offset ?? -1) > (later.offset ?? Number.POSITIVE_INFINITY),
    )
    return late === undefined ? [] : [`${later.content} was published after ${late.content} and has a lower offset`]
  })
}

/**
 * Checks that no reader skips a record. A new owner of a partition starts at the committed offset, or at one being
 * committed.
 */
function checkReaders(batches: readonly BatchRecord[], commits: readonly CommitRecord[]): string[] {
  const broken: string[] = []
  const next = new Map<string, number>()
  for (const { reader, isMember, partition, offset, contents, at } of batches) {
    const name = `${reader} of ${partition}`
    const asked = commits.filter((commit) => commit.partition === partition && commit.invokedAt <= at)
    const most = isMember ? Math.max(0, ...asked.map((commit) => commit.next)) : 0
    const expected = next.get(name)
    const done = asked.filter(({ outcome, returnedAt }) => outcome === 'ok' && returnedAt < at)
    const least = isMember ? Math.max(0, ...done.map((commit) => commit.next)) : 0
    if (expected === undefined && offset > most)
      broken.push(`${name} began at ${offset}, and no more than ${most} was committed`)
    if (expected === undefined && offset < least)
      broken.push(`${name} began at ${offset} (${at}) after ${least} had been committed`)
    if (expected !== undefined && offset !== expected) broken.push(`${name} got ${offset} after ${expected - 1}`)
    next.set(name, offset + contents.length)
  }
  return broken
}

/** Checks that committed offsets do not decrease, because a former owner cannot commit. */
function checkCommits(commits: readonly CommitRecord[]): string[] {
  const done = commits.filter(({ outcome }) => outcome === 'ok')
  return done.flatMap((commit) => {
    const over = done.find(
      (other) =>
        other.partition === commit.partition && other.returnedAt < commit.invokedAt && other.next > commit.next,
    )
    if (over === undefined) return []
    return [
      `${commit.reader} committed ${commit.partition}:${commit.next} after ${over.reader} had committed ${over.next}`,
    ]
  })
}

/**
 * Checks that a partition has one owner in each generation of the group. Generations and committed offsets must not
 * decrease.
 */
function checkOwners(groups: readonly GroupRecord[]): string[] {
  const broken: string[] = []
  const owners = new Map<string, number>()
  for (const [at, { generation, owners: now, committed }] of groups.entries()) {
    const before = groups[at - 1]
    if (before !== undefined && generation < before.generation) {
      broken.push(`generation ${generation} was announced after ${before.generation}`)
    }
    for (const [partition, owner] of now.entries()) {
      const name = `${generation} ${partition}`
      const other = owners.get(name) ?? 0
      if (owner !== 0 && other !== 0 && other !== owner) {
        broken.push(`partition ${partition} was owned by ${other} and by ${owner} in generation ${generation}`)
      }
      if (owner !== 0) owners.set(name, owner)
      const least = before?.committed[partition] ?? 0
      const offset = committed[partition] ?? 0
      if (offset < least) broken.push(`the committed offset of ${partition} went back from ${least} to ${offset}`)
    }
  }
  return broken
}

function checkEnds(history: readonly TopicEvent[], commits: readonly CommitRecord[]): string[] {
  return history.flatMap((event) => {
    if (event.type !== 'end') return []
    const { partition, committed, end } = event
    const done = commits.filter((commit) => commit.partition === partition && commit.outcome === 'ok')
    const least = Math.max(0, ...done.map(({ next }) => next))
    if (committed < least) return [`${partition}:${committed} is committed, and ${least} had been`]
    return committed > end ? [`${partition}:${committed} is committed and the end is ${end}`] : []
  })
}
