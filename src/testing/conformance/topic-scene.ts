import type { NamedTopic, Published, RecordBatch, SubscribeOptions, TopicRules } from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, ConformanceError, casesIn, limitOf, type Runs } from './case.ts'
import { texts } from './message-case.ts'

const NO_LIMIT = Number.POSITIVE_INFINITY
const RULES: TopicRules = { partitions: 1, keepMs: NO_LIMIT, keepBytes: NO_LIMIT, keepCount: NO_LIMIT, compact: false }

/** A case's own topic: publishes texts to it and reads them. */
export class TopicScene implements CaseContext {
  readonly driver: CaseContext['driver']
  readonly name: string
  readonly connect: CaseContext['connect']
  readonly topic: NamedTopic
  readonly sleep: CaseContext['sleep']
  readonly slack: CaseContext['slack']
  readonly needs: CaseContext['needs']

  constructor(context: CaseContext, rules: Partial<TopicRules> = {}) {
    this.driver = context.driver
    this.name = context.name
    this.connect = context.connect
    this.topic = { name: context.name, rules: { ...RULES, ...rules } }
    this.sleep = context.sleep
    this.slack = context.slack
    this.needs = context.needs
  }

  publish(text: string, key = ''): Promise<Published> {
    return this.driver.topics.publish(this.topic, { key, payload: bytes(text), headers: { h: '1' } }, {})
  }

  async publishAll(...all: string[]): Promise<void> {
    for (const text of all) await this.publish(text, 'k')
  }

  subscribe(options: Partial<SubscribeOptions> = {}): AsyncIterator<RecordBatch> {
    return this.driver.topics.subscribe(this.topic, { batch: 100, ...options })[Symbol.asyncIterator]()
  }

  next(batches: AsyncIterator<RecordBatch>): Promise<RecordBatch> {
    return this.arrival(batches.next())
  }

  /** Waits for a batch that was requested earlier. The time limit begins now. */
  async arrival(requested: Promise<IteratorResult<RecordBatch>>): Promise<RecordBatch> {
    const next = await Promise.race([requested, this.sleep(limitOf(this, 5000))])
    if (next === undefined || next.done === true) throw new ConformanceError('wanted a batch, found none')
    return next.value
  }

  /** Reads batches until at least `count` records have come. Returns their texts. */
  async read(batches: AsyncIterator<RecordBatch>, count: number): Promise<string[]> {
    const read: string[] = []
    while (read.length < count) read.push(...texts((await this.next(batches)).records))
    return read
  }
}

export function topicCases(runs: Runs<TopicScene>): readonly Case[] {
  return casesIn((context) => new TopicScene(context), runs)
}
