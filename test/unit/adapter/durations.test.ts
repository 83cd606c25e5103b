import { expect, test } from 'vitest'
import type { Duration } from '../../../src/base/duration.ts'
import { kafka } from '../../../src/entry/kafka.ts'
import { postgres } from '../../../src/entry/postgres.ts'
import { sqs } from '../../../src/entry/sqs.ts'

// A driver connects only at its first use.
const DATABASE = 'postgres://app@127.0.0.1/shop'
const credentials = { accessKeyId: 'a', secretAccessKey: 'b' }

test.each(
  Object.entries({
    'history.retention': (retention: Duration) => postgres(DATABASE, { history: { retention } }),
    sessionTimeout: (sessionTimeout: Duration) => kafka({ brokers: ['127.0.0.1:9092'], sessionTimeout }),
    wait: (wait: Duration) => sqs({ region: 'us-east-1', endpoint: 'http://127.0.0.1', credentials, wait }),
  }),
)('the option `%s` of a driver takes a text, and checks its milliseconds', (name, make) => {
  expect(() => make('1s')).not.toThrow()
  expect(() => make('999ms')).toThrow(`\`${name}\` must be`)
})

test('the driver for PostgreSQL refuses an unknown option', () => {
  expect(() => postgres(DATABASE, { historyMs: 1000 } as never)).toThrow("has no option 'historyMs'")
})
