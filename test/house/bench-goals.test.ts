import { expect, test } from 'vitest'
import { goalsOf, judge } from '../../bench/mode/goals.mjs'

function row(system: string, opsPerSecond: number, p99Ms: number) {
  const cell = { system, workload: 'map.set', inflight: 256 }
  return { ...cell, opsPerSecond, p50Ms: 1, p99Ms, serverCpuMicros: 30, clientCpuMicros: 1 }
}

test('the bench says which goals are met, and calls none met whose system was not measured', () => {
  const rows = [row('troupe', 1600, 20), row('etcd', 100, 40), row('nats', 401, 10)]
  const judged = goalsOf(rows, { troupe: 800 }).map(judge)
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

test('the bench shows the floor beside a goal that depends on the machine, and judges only Troupe', () => {
  const judged = goalsOf([row('troupe', 1000, 20), row('floor', 2000, 20)], { troupe: 700, floor: 500 }).map(judge)
  expect(judged.filter((goal) => 'floor' in goal)).toEqual([
    { what: 'map.set, µs of all servers', measured: 30, goal: '≤ 30', result: 'met', floor: 30 },
    { what: 'map.set, first two seconds to warm', measured: 0.7, goal: '≥ 0.6', result: 'met', floor: 0.25 },
  ])
})
