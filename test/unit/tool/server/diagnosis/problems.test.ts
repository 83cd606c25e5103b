import { expect, test } from 'vitest'
import type { ClusterStatus, NamedQueueStats } from '../../../../../src/contract/contract.ts'
import { findProblems } from '../../../../../src/tool/server/diagnosis/problems.ts'

function statusOf(states: readonly ('up' | 'down')[]): ClusterStatus {
  const members = states.map((state, at) => ({ node: `n${at}`, address: `h${at}:1`, state, generation: 1 }))
  const replicas = members.map(({ node }) => node)
  const group = { group: 1, shard: 0, leader: 'n0', term: 1, replicas, commitIndex: 1, appliedIndex: 1, lastIndex: 1 }
  return { cluster: 'c', answeredBy: 'n0', level: 1, mendedPieces: 0, members, groups: [group] }
}

function queueOf(name: string, stats: Partial<NamedQueueStats>): NamedQueueStats {
  const none = { waiting: 0, delayed: 0, leased: 0, dead: 0, oldestWaitingMs: 0, isPaused: false, consumers: [] }
  return { ...none, name, ...stats } as NamedQueueStats
}

const codesOf = (status: ClusterStatus, queues: readonly NamedQueueStats[] = []): readonly string[] =>
  findProblems({ status, queues, events: [] }).map(({ code }) => code)

test('the console lists one lost node of three as a problem, and with two lost nodes also that the shard has no quorum', () => {
  expect(codesOf(statusOf(['up', 'up', 'up']))).toEqual([])
  expect(codesOf(statusOf(['up', 'up', 'down']))).toEqual(['NODE_DOWN'])
  expect(codesOf(statusOf(['up', 'down', 'down']))).toEqual(['NO_QUORUM', 'NODE_DOWN', 'NODE_DOWN'])
})

test('a queue is listed as a problem if its messages wait for longer than usual, and no worker asks for them', () => {
  const status = statusOf(['up'])
  const old = { waiting: 1, oldestWaitingMs: 60_000 }
  const worker = { consumer: 'w', lastPollMs: 100, unsettled: 0, oldestUnsettledMs: 0 }
  expect(codesOf(status, [queueOf('new', { waiting: 1, oldestWaitingMs: 10 })])).toEqual([])
  expect(codesOf(status, [queueOf('paused', { ...old, isPaused: true })])).toEqual([])
  expect(codesOf(status, [queueOf('busy', { ...old, consumers: [worker] })])).toEqual([])
  expect(codesOf(status, [queueOf('idle', old)])).toEqual(['NO_CONSUMER'])
  const silent = { ...worker, lastPollMs: 120_000 }
  expect(codesOf(status, [queueOf('stuck', { ...old, consumers: [silent] })])).toEqual(['SILENT_CONSUMER'])
})

test('a worker that is busy with a long message is not listed as silent', () => {
  const worker = { consumer: 'w', lastPollMs: 120_000, unsettled: 1, oldestUnsettledMs: 120_000 }
  const queue = queueOf('videos', { waiting: 1, oldestWaitingMs: 60_000, consumers: [worker] })
  expect(codesOf(statusOf(['up']), [queue])).toEqual([])
})
