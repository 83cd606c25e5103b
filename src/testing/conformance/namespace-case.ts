/** Conformance cases of namespaces, which give several applications the same names on one engine. */

import type { Effect } from '../../contract/contract.ts'
import { namespacedDriver } from '../../contract/middleware/namespaced.ts'
import { bytes, type Case, type CaseContext, casesOf, check, checkEqual, checkRejects, scanKeys } from './case.ts'
import type { WholeDriver } from './lack.ts'
import { commit, MESSAGE, only, QueueScene, TopicScene, texts } from './scene.ts'

const MUTEX = { permits: 1, of: 1, ttl: 60_000, lockDelay: 0, wait: false, value: bytes('') }
const DAILY = {
  rule: { every: 86_400_000 },
  until: undefined,
  missed: 'skip',
  payload: bytes(''),
  headers: {},
} as const

export const NAMESPACE_CASES: readonly Case[] = casesOf({
  async 'applications in different namespaces use the same names and see only their own data'(context) {
    const { name } = context
    const applications = ['', 'shop', 'shop.eu'].map((namespace) => inNamespace(context, namespace))
    for (const [at, { driver }] of applications.entries()) {
      await driver.maps.set(name, `key ${at}`, bytes(''), {})
      await new QueueScene({ ...context, driver }).send(`message ${at}`)
      await new TopicScene({ ...context, driver }).publish(`record ${at}`)
      await driver.schedules.schedule({ name }, `schedule ${at}`, DAILY, {})
      await driver.locks.acquire(name, MUTEX)
    }
    for (const [at, application] of applications.entries()) {
      const { driver } = application
      checkEqual(await scanKeys(application), [`key ${at}`], 'keys')
      const reader = new TopicScene(application).subscribe({ from: 'earliest' })
      const { topic, records } = await new TopicScene(application).next(reader)
      checkEqual([topic, records[0]?.topic, texts(records)], [name, name, [`record ${at}`]], 'records')
      await reader.return?.()
      const everything = await Promise.all([
        driver.queueAdmin.queues({}),
        driver.topicAdmin.topics({}),
        driver.locks.locks({}),
      ])
      const found = everything.map((list) => list.filter((item) => item.name.includes(name)).map((item) => item.name))
      checkEqual(found, [[name], [name], [name]], 'names in lists')
      const schedules = (await driver.schedules.schedules({})).filter(({ queue }) => queue === name)
      checkEqual(
        schedules.map(({ id }) => id),
        [`schedule ${at}`],
        'schedules',
      )
      await driver.schedules.unschedule(name, `schedule ${at}`, {})
      await new QueueScene(application).checkDrained([`message ${at}`], 'messages')
    }
  },
  async 'the list of maps names only those of its namespace'(context) {
    const applications = ['', 'shop', 'shop.eu'].map((namespace) => inNamespace(context, namespace))
    for (const { driver, name } of applications) await driver.maps.set(name, 'k', bytes(''), {})
    for (const { driver, name } of applications) {
      const found = (await driver.maps.list({})).map((map) => map.name).filter((each) => each.endsWith(name))
      checkEqual(found, [name], 'names in the list')
    }
  },
  async 'a pattern matches only topics of its namespace'(context) {
    const [plain, shop] = [inNamespace(context, ''), inNamespace(context, 'shop')]
    for (const application of [plain, shop]) {
      const topic = new TopicScene({ ...application, name: `${context.name}.new` })
      await topic.publish(application === shop ? 'of the shop' : 'of nobody')
    }
    for (const [application, text] of [
      [plain, 'of nobody'],
      [shop, 'of the shop'],
    ] as const) {
      const scene = new TopicScene({ ...application, name: `${context.name}.*` })
      const reader = scene.subscribe({ from: 'earliest', batch: 1 })
      checkEqual(texts((await scene.next(reader)).records), [text], 'records')
      const later = reader.next()
      for (const { driver } of [plain, shop]) {
        await new TopicScene({ ...context, driver, name: `${context.name}.later` }).publish(
          driver === shop.driver ? 'shop' : 'plain',
        )
      }
      const { topic, records } = await scene.arrival(later)
      checkEqual(
        [topic, texts(records)],
        [`${context.name}.later`, [application === shop ? 'shop' : 'plain']],
        'records',
      )
      await reader.return?.()
      for (const { driver } of [plain, shop]) await driver.topicAdmin.delete(`${context.name}.later`, {})
    }
  },
  async 'changes that a handler commits are in the namespace of its program, and a lock beside a key fences them'(
    context,
  ) {
    const shop = inNamespace(context, 'shop')
    const { driver, name } = shop
    const scene = new QueueScene(shop, { single: false })
    await driver.queues.send(scene.queue, { ...MESSAGE, key: 'k' }, {})
    const consumer = scene.consume()
    const effects: readonly Effect[] = [
      { type: 'set', map: name, key: 'k', value: bytes('done') },
      { type: 'send', queue: { name: `${name}-next` }, message: MESSAGE },
    ]
    await commit(shop, only(await scene.take(consumer, 1)), effects)
    await consumer.return?.()
    checkEqual((await driver.maps.get(name, 'k', {})).value, bytes('done'), 'the value')
    checkEqual((await context.driver.maps.get(name, 'k', {})).value, undefined, 'the value without the namespace')
    const lock = await driver.locks.acquire(`lock@${name}#k`, MUTEX)
    const place = { map: name, key: 'k' }
    const set = { type: 'set', map: name, key: 'k', value: bytes('new') } as const
    await driver.transactions.commit(place, [set], { fence: lock })
    await lock.release({})
    await checkRejects(driver.transactions.commit(place, [set], { fence: lock }), 'FENCED')
    check(await driver.locks.verify(lock.name, lock.token, {}).then((isHeld) => !isHeld), 'a released lock is not held')
  },
})

function inNamespace(context: CaseContext, namespace: string): CaseContext {
  return { ...context, driver: namespacedDriver(context.driver, namespace) as WholeDriver }
}
