import { afterEach, expect, test, vi } from 'vitest'
import { nats } from '../../../../src/adapter/nats/nats.ts'
import { rabbitmq } from '../../../../src/adapter/rabbitmq/rabbitmq.ts'
import { redis } from '../../../../src/adapter/redis/redis.ts'
import { Calls } from '../../../../src/adapter/shared/calls.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'

type Password = () => Promise<string>

afterEach(() => {
  vi.restoreAllMocks()
})

test.each<[string, (password: Password) => FacetDriver]>([
  ['RabbitMQ', (password) => rabbitmq('amqp://127.0.0.1:1', { password })],
  ['NATS', (password) => nats('nats://127.0.0.1:1', { durability: 'os', username: 'ann', password })],
  ['Redis', (password) => redis('redis://127.0.0.1:1', { password })],
])(
  'a function for the password of %s that never answers is called again, and does not hold up `close`',
  async (_, make) => {
    // Let the 10 s pass at once in which the function must answer.
    const run = Reflect.get(Calls.prototype, 'run') as Calls['run']
    vi.spyOn(Calls.prototype, 'run').mockImplementation(function (this: Calls, options, call, late) {
      return run.call(this, options.timeout === 10_000 ? { ...options, timeout: 0 } : options, call, late)
    })
    let asked = 0
    const driver = make(() => {
      asked++
      return new Promise(() => {})
    })
    while (asked < 2) await expect(driver.connect?.({ timeout: 200 })).rejects.toMatchObject({ code: 'TIMEOUT' })
    const late = make(() => new Promise(() => {}))
    vi.restoreAllMocks()
    await expect(late.connect?.({ timeout: 1 })).rejects.toMatchObject({ code: 'TIMEOUT' })
    await Promise.all([driver.close(), late.close()])
  },
)

test('if the function for the password of NATS throws, the login counts as refused, which subscriptions outlast', async () => {
  const cause = new Error('the token service is down')
  const driver = nats('nats://127.0.0.1:1', {
    durability: 'os',
    username: 'ann',
    password: () => Promise.reject(cause),
  })
  await expect(driver.connect?.({ timeout: 60_000 })).rejects.toMatchObject({ code: 'UNAUTHENTICATED', cause })
  await driver.close()
})

test.each<[string, (password: Password) => FacetDriver]>([
  ['RabbitMQ', (password) => rabbitmq('amqp://127.0.0.1:1', { password })],
  ['Redis', (password) => redis('redis://127.0.0.1:1', { password })],
])('if the function for the password of %s throws, no message of Troupe quotes its error', async (_, make) => {
  const driver = make(() => Promise.reject(new Error('the vault refuses the key hunter2')))
  const messageOf = () => driver.connect?.({ timeout: 200 }).catch(({ message }) => message)
  await expect.poll(messageOf, { timeout: 60_000 }).toMatch(/function that returns the password|hunter2/)
  expect(await messageOf()).not.toContain('hunter2')
  await driver.close()
})
