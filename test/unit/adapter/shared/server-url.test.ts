import { expect, test } from 'vitest'
import { etcd } from '../../../../src/adapter/etcd/etcd.ts'
import { nats } from '../../../../src/adapter/nats/nats.ts'
import { isAmazonMq } from '../../../../src/adapter/rabbitmq/address.ts'
import { rabbitmq } from '../../../../src/adapter/rabbitmq/rabbitmq.ts'
import { redis } from '../../../../src/adapter/redis/redis.ts'
import { listAddresses } from '../../../../src/adapter/shared/addresses.ts'

test.each([
  ['http', etcd],
  ['nats', nats],
  ['amqp', rabbitmq],
  ['redis', redis],
])(
  'an %s address whose password is not encoded is refused, and the error does not show the password',
  (scheme, driver) => {
    for (const password of ['top/secret', 'top#secret', '12#secret', '12?secret']) {
      const create = (): unknown => driver(`${scheme}://app:${password}@127.0.0.1:1`)
      expect(create).toThrow(/`password`/)
      expect(create).not.toThrow(/secret/)
    }
  },
)

test('a comma separates addresses, except in a login', () => {
  expect(listAddresses('addresses', '', 'amqp://u:a,b@one,amqp://u:c@two')).toEqual([
    'amqp://u:a,b@one',
    'amqp://u:c@two',
  ])
})

test('the driver for RabbitMQ recognises Amazon MQ by its host', () => {
  const hosts = [
    'b-1.mq.eu-west-1.amazonaws.com',
    'b-1.mq.eu-west-1.on.aws',
    'ec2-1.compute.amazonaws.com',
    'mq.shop.test',
  ]
  expect(hosts.map((host) => isAmazonMq(new URL(`amqps://${host}`)))).toEqual([true, true, false, false])
})
