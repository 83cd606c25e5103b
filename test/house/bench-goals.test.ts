import { expect, test } from 'vitest'
import { goalsOf, judge } from '../../bench/goals.mjs'

function row(system: string, opsPerSecond: number, p99Ms: number) {
  const cell = { system, workload: 'map.set', inflight: 256 }
  return { ...cell, opsPerSecond, p50Ms: 1, p99Ms, serverCpuMicros: 30, clientCpuMicros: 1 }
}

test('the bench says which goals are met, and calls none met whose system was not measured', () => {
  const rows = [row('troupe', 1600, 20), row('etcd', 100, 40), row('nats', 401, 10)]
  const judged = goalsOf(rows, { opsPerSecond: 800 }).map(judge)
  expect(Object.fromEntries(judged.map(({ what, result }) => [what, result]))).toMatchObject({
    'map.set, troupe to etcd': 'met',
    'map.set, troupe to nats': 'missed',
    'map.set, troupe to floor': 'not measured',
    "map.set, p99 to the best peer's": 'missed',
    "queue.send, p99 to the best peer's": 'not measured',
    'map.set, µs of all servers': 'met',
    'map.set, first two seconds to warm': 'missed',
  })
})
