import { describe, expect, test } from 'vitest'
import type { Millis } from '../../src/base/time.ts'
import { nodeAnswers } from '../../src/platform/engine/node-answers.ts'
import { Log } from '../../src/telemetry/log/log.ts'
import { LogStore } from '../../src/telemetry/log/store.ts'
import { type Case, caseContext } from '../../src/testing/conformance/case.ts'
import { EVENTUAL_CASES } from '../../src/testing/conformance/eventual-case.ts'
import { ATOMIC_CASES, EXPIRY_CASES } from '../../src/testing/conformance/expiry-case.ts'
import { FEED_CASES } from '../../src/testing/conformance/feed-case.ts'
import { LOCK_CASES } from '../../src/testing/conformance/lease-case.ts'
import { NAMESPACE_CASES } from '../../src/testing/conformance/namespace-case.ts'
import { NODE_CASES, PEER_CASES } from '../../src/testing/conformance/peer-case.ts'
import { QUEUE_CASES } from '../../src/testing/conformance/suite.ts'
import { TOPIC_CASES } from '../../src/testing/conformance/topic-case.ts'
import { TRANSACTION_CASES } from '../../src/testing/conformance/transaction-case.ts'
import { TestCluster } from '../unit/native/engine/cluster/cluster.ts'

const suites = {
  expiry: EXPIRY_CASES,
  atomics: ATOMIC_CASES,
  queues: QUEUE_CASES,
  topics: TOPIC_CASES,
  locks: LOCK_CASES,
  peers: PEER_CASES,
  transactions: TRANSACTION_CASES,
  feeds: FEED_CASES,
  'eventually consistent maps': EVENTUAL_CASES,
  nodes: NODE_CASES,
  namespaces: NAMESPACE_CASES,
}
/** The longest virtual time that a case may take. */
const MOST_MS: Millis = 60_000

for (const [subject, cases] of Object.entries(suites)) {
  describe.each([
    ['with a connection to each', true],
    ['with a connection to one, which forwards', false],
  ])(`the native driver keeps the promises of ${subject}, over three nodes, %s`, (_, isDirect) => {
    const tags = isDirect ? [] : ['long']
    for (const promise of cases)
      test(promise.name, { tags }, async () => expect(await runInVirtualTime(promise, isDirect)).toBeUndefined())
  })
}

/** The error of the case, or undefined when it passes. */
async function runInVirtualTime(promise: Case, isDirect: boolean): Promise<unknown> {
  const cluster: TestCluster = new TestCluster(['n1', 'n2', 'n3'], 4, {
    answer: (node) =>
      nodeAnswers({
        node,
        cluster: 'test',
        split: () => undefined,
        sizes: () => [],
        dataDir: undefined,
        memory: { limitBytes: 1, isShort: false },
        log: new Log({ wallTime: () => 0 }),
        events: new LogStore(() => 0),
        credentials: () => ({ certificates: undefined, formerSecret: undefined }),
        loop: { load: 0, delayMs: 0 },
        measure: (ms, done) => cluster.nodes.find(({ settings }) => settings.node === node)?.measure(ms, done),
      }),
  })
  const time = cluster.queue
  const sleep = (duration: Millis): Promise<void> =>
    new Promise((resolve) => void time.at(time.now() + duration, resolve))
  const connect = async () => cluster.application(isDirect)
  let end: { readonly error: unknown } | undefined
  promise.run(caseContext({ driver: await connect(), name: 'name', connect, sleep })).then(
    () => {
      end = { error: undefined }
    },
    (error: unknown) => {
      end = { error }
    },
  )
  while (end === undefined && time.now() < MOST_MS) await cluster.run(50)
  expect(end, 'the case ends in time').toBeDefined()
  return end?.error
}
