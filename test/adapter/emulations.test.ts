import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { kafka } from '../../src/adapter/kafka/kafka.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { memoryDriver } from '../../src/entry/driver.ts'
import { open } from '../../src/platform/open.ts'
import { root } from '../process/os-process.ts'
import { ENGINES } from './engines.ts'

const ADDRESSES: Readonly<Record<string, string>> = {
  etcd: 'http://127.0.0.1:1',
  kafka: '127.0.0.1:1',
  nats: 'nats://127.0.0.1:1',
  postgres: 'postgres://127.0.0.1:1/none',
  rabbitmq: 'amqp://127.0.0.1:1',
  redis: 'redis://127.0.0.1:1',
  sqs: 'http://127.0.0.1:1',
}

test('the guide lists exactly the emulations that the drivers declare, with their costs', () => {
  const guide = readFileSync(join(root, 'docs/guide/engines/overview.md'), 'utf8')
  const rows = /## Emulations\n.*?\n\n(\|.*?)(\n\n|\n$)/s.exec(guide)?.[1]?.split('\n').slice(2) ?? []
  const listed = rows.map((row) => row.split(' | ')).map(([engine, name, , cost]) => [engine, name, cost])
  // These drivers never connect.
  const declared = Object.entries(ENGINES).flatMap(([key, engine]) =>
    (engine.connect(ADDRESSES[key] ?? '').emulates ?? []).map(({ name, cost }) => [
      expect.stringContaining(`(${engine.page}`),
      `\`${name}\``,
      `${cost} |`,
    ]),
  )
  expect(declared).not.toEqual([])
  expect(listed).toEqual(declared)
})

test('the driver for Kafka emulates nothing without the option `queues`', () => {
  expect(kafka({ brokers: '127.0.0.1:1' }).emulates).toBeUndefined()
})

test('a program logs an emulated facet at `open`, and an emulated feature at its first use', async () => {
  const emulates = [
    { name: 'queues.delay', cost: 'It is slow.' },
    { name: 'queues', cost: 'They are few.' },
    { name: 'topics', cost: 'No program uses them.' },
  ] as const
  const lines: string[] = []
  const note = (_: unknown, message: string): void => void lines.push(message)
  const logger = { debug: note, info: note, warn: note, error: note }
  await using troupe = await open({ drivers: { queues: { ...memoryDriver(), emulates } }, logger })
  const jobs = troupe.queue(defineQueue<number>('jobs'))
  await jobs.send(0)
  expect(lines.splice(0)).toEqual(["the driver 'memory' emulates `queues`. They are few."])
  await jobs.sendAll([1, 2], { delay: 1 })
  expect(lines).toEqual(["the driver 'memory' emulates `queues.delay`. It is slow."])
})
