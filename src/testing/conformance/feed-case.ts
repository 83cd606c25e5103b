/** Conformance cases of the feeds of maps. */

import { ignoring } from '../../base/error.ts'
import type { MapFeed } from '../../contract/contract.ts'
import { CHANGE_HEADER } from '../../contract/convention/feed.ts'
import { bytes, type Case, type CaseContext, casesOf, check, checkEqual, checkRejects } from './case.ts'
import { QueueScene, TopicScene, texts } from './scene.ts'

interface Sent {
  readonly key: string
  readonly headers: Readonly<Record<string, string>>
  readonly payload: Uint8Array
}

/** Describes the changes of each key, in their order. */
function byKey(sent: readonly Sent[]): Record<string, string> {
  const changes: Record<string, string> = {}
  for (const each of sent)
    changes[each.key] = `${changes[each.key] ?? ''}${each.headers[CHANGE_HEADER]} ${texts([each]).join('')}; `
  return changes
}

function feedTo(to: MapFeed['to'], existing = false): MapFeed {
  return { to, existing, isOfEntities: false }
}

/** A case's own map, whose feed goes to the case's topic. */
class FedScene extends TopicScene {
  constructor(context: CaseContext) {
    context.needs('maps.setFeed')
    super(context, { partitions: 3 })
  }

  feed(existing = false): Promise<void> {
    return this.driver.maps.setFeed(this.name, feedTo({ kind: 'topic', ...this.topic }, existing), {})
  }

  set(key: string, text: string, options = {}): Promise<unknown> {
    return this.driver.maps.set(this.name, key, bytes(text), options)
  }

  /** Checks that the topic gets these changes, and no further one for a while. */
  async checkSent(wanted: Readonly<Record<string, string>>): Promise<void> {
    const count = Object.values(wanted).join('').split(';').length - 1
    const batches = this.subscribe({ from: 'earliest' })
    const sent: Sent[] = []
    while (sent.length < count) sent.push(...(await this.next(batches)).records)
    const further = await Promise.race([batches.next(), this.sleep(300)])
    await batches.return?.()
    checkEqual(byKey([...sent, ...(further?.value?.records ?? [])]), wanted, 'the changes')
  }
}

export const FEED_CASES: readonly Case[] = casesOf({
  async 'a feed sends each change of any writer once, in the order of its key, and a deletion with the last value'(
    context,
  ) {
    const scene = new FedScene(context)
    const { driver, name: map } = scene
    await scene.set('a', 'before')
    await scene.feed()
    await Promise.all(['1', '2', '3'].map((text) => scene.set('a', text)))
    await checkRejects(scene.set('a', 'refused', { ifRevision: 0n }), 'CONFLICT')
    await driver.atomics.swap(map, 'a', bytes('4'), {})
    const sets = ['b', 'c', 'd'].map((key) => ({ type: 'set', map, key, value: bytes(key) }) as const)
    await driver.transactions.commit({ map, key: 'a' }, [{ type: 'delete', map, key: 'a' }, ...sets], {})
    for (const key of ['b', 'absent']) await driver.maps.delete(map, key, {})
    await driver.maps.clear(map, {})
    const others = Object.fromEntries(['b', 'c', 'd'].map((key) => [key, `set ${key}; delete ${key}; `]))
    await scene.checkSent({ a: 'set 1; set 2; set 3; set 4; delete 4; ', ...others })
  },

  async 'a feed sends an expiry and an eviction with the last value'(context) {
    const scene = new FedScene(context)
    await scene.feed()
    await scene.set('brief', '1', { ttl: 1 })
    await scene.sleep(2)
    await scene.set('brief', '2', { ttl: 1 })
    await scene.sleep(200)
    await scene.set('large', 'x'.repeat(20))
    while ((await scene.driver.expiry.trim(scene.name, { bytes: 10 }, {})) > 0);
    const large = `set ${'x'.repeat(20)}; evicted ${'x'.repeat(20)}; `
    await scene.checkSent({ brief: 'set 1; expired 1; set 2; expired 2; ', large })
  },

  async 'a new feed can begin with the keys that exist, and sends nothing after its removal'(context) {
    const scene = new FedScene(context)
    const { driver, name } = scene
    const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)
    await Promise.all(keys.map((key) => scene.set(key, key)))
    await scene.feed(true)
    await scene.feed(true)
    const sent = Object.fromEntries(keys.map((key) => [key, `set ${key}; `]))
    await scene.checkSent(sent)
    const listed = async (): Promise<unknown> => (await driver.maps.feeds({})).filter((feed) => feed.name === name)
    checkEqual(await listed(), [{ name, kind: 'topic', target: name, isOfEntities: false, isBusy: false }], 'the feeds')
    await driver.maps.setFeed(name, undefined, {})
    await scene.set('k0', 'unseen')
    checkEqual(await listed(), [], 'the feeds after the removal')
    await scene.checkSent(sent)
  },

  async 'a full target of a feed refuses sets, lets deletions pass, and loses nothing'(context) {
    context.needs('maps.setFeed')
    const { driver, name: map, queue } = new QueueScene(context, { limit: 1, overflow: 'reject', order: 'none' })
    await driver.maps.setFeed(map, feedTo({ kind: 'queue', ...queue }), {})
    const set = (number: number): Promise<unknown> =>
      driver.maps.set(map, 'k', bytes(`${number}`), { timeout: 30_000 }).catch(ignoring('FULL'))
    const accepted: number[] = []
    for (let tried = 0; accepted.length === tried; tried += 100) {
      check(tried < 100_000, 'a set must be refused in the end')
      const numbers = Array.from({ length: 100 }, (_, at) => tried + at)
      const written = await Promise.all(numbers.map(set))
      accepted.push(...numbers.filter((_, at) => written[at] !== undefined))
    }
    const effect = { type: 'set', map, key: 'k', value: bytes('refused') } as const
    await checkRejects(driver.transactions.commit({ map, key: 'k' }, [effect], {}), 'FULL')
    check((await driver.maps.delete(map, 'k', {})).existed, 'a deletion must pass')
    const roomy = new QueueScene(context, { order: 'none' })
    const consumer = roomy.consume(accepted.length + 1)
    const sent = texts(await roomy.take(consumer, accepted.length + 1)).map(Number)
    await consumer.return?.()
    checkEqual(
      sent.sort((one, other) => one - other),
      [...accepted, accepted.at(-1)],
      'the values',
    )
  },
})
