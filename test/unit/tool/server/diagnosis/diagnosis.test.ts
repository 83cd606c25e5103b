import { expect, test } from 'vitest'
import type { NodeReport } from '../../../../../src/api/runtime/nodes.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { diagnose, needsAction, type Observation } from '../../../../../src/tool/server/diagnosis/diagnosis.ts'
import { TestCluster } from '../../../native/engine/cluster/cluster.ts'
import { GOOD, report } from '../node-reports.ts'

function observed(nodes: readonly NodeReport[], more: Partial<Observation> = {}): Observation {
  const members = nodes.map(({ node }) => ({ node, address: `${node}:1`, state: 'up' as const, generation: 1 }))
  const status = { cluster: 'c', answeredBy: 'n1', level: 1, mendedPieces: 0, members, groups: [] }
  return { status, nodes, reachable: new Set(), queues: [], locks: undefined, events: [], ...more }
}

const codesOf = (observation: Observation): readonly string[] => diagnose(observation).map(({ code }) => code)

test('`troupe doctor` reports nothing if the cluster has no problems', () => {
  expect(diagnose(observed([report('n1'), report('n2'), report('n3')]))).toEqual([])
})

test('`troupe doctor` lists a full disk before mere warnings, and each message has the limit that was exceeded', () => {
  const sick = report('n2', {
    disk: { freeBytes: 1e8, totalBytes: 1e10, syncMs: 300 },
    engineDelayMs: 900,
    isMemoryShort: true,
    version: '1.1.0',
  })
  expect(codesOf(observed([report('n1'), sick, report('n3')]))).toEqual([
    'DISK_NEARLY_FULL',
    'SLOW_DISK',
    'ENGINE_BUSY',
    'MEMORY_NEARLY_FULL',
    'VERSIONS_DIFFER',
  ])
})

test('`troupe doctor` warns of memory if the node says that it is short, and not if the process only keeps freed memory', () => {
  const codesWith = (facts: Parameters<typeof report>[1]) =>
    codesOf(observed([report('n1', facts), report('n2'), report('n3')]))
  expect(codesWith({ memoryBytes: 9e8, isMemoryShort: false })).toEqual([])
  expect(codesWith({ memoryBytes: 7e8, isMemoryShort: true })).toEqual(['MEMORY_NEARLY_FULL'])
})

test('if one of three clocks is wrong, `troupe doctor` names it, unless the node took as long to answer as its clock differs', () => {
  const nodes = [report('n1', {}, 900), report('n2', {}, 905), report('n3', {}, -100)]
  expect(diagnose(observed(nodes))).toEqual([
    expect.objectContaining({ code: 'CLOCK_SKEW', message: expect.stringContaining('n3 is 1.0 s behind') }),
  ])
  expect(codesOf(observed(nodes.map((each) => ({ ...each, travelMs: 1_000 }))))).toEqual([])
})

test("`troupe doctor` names a difference between the cluster's time and the clocks, but not that of one wrong clock", () => {
  const leading = (aheadMs: number, leadMs = 0) => ({
    clusterTime: { leastAheadMs: aheadMs, mostAheadMs: aheadMs, leadMs },
  })
  const right = [report('n2', leading(0)), report('n3')]
  expect(codesOf(observed([report('n1', leading(-9000), 9000), ...right]))).toEqual(['CLOCK_SKEW'])
  expect(diagnose(observed([report('n1', leading(-9000)), ...right]))).toEqual([
    expect.objectContaining({ code: 'CLUSTER_TIME', message: expect.stringContaining('9.0 s behind the clocks') }),
  ])
  expect(diagnose(observed([report('n1', leading(0, 3_600_000))]))).toEqual([
    expect.objectContaining({ code: 'CLOCK_SET_BACK', message: expect.stringContaining('3600 s ahead of the clocks') }),
  ])
  expect(diagnose(observed([report('n1', leading(-9000, 3_600_000))])).map(needsAction)).toEqual([true, false])
})

test('`troupe doctor` names a lock only if the same holder has kept it while somebody waits', () => {
  const lock = (token: bigint, waiting: number) => [
    { name: 'l', holders: [{ token, value: undefined, permits: 1 }], waiting },
  ]
  const look = (locks: Observation['locks']): readonly string[] => codesOf(observed([report('n1')], { locks }))
  expect(look([lock(1n, 2), lock(1n, 1)])).toEqual(['LOCK_WAIT'])
  expect(look([lock(1n, 2), lock(2n, 1)])).toEqual([])
  expect(look([lock(1n, 0), lock(1n, 1)])).toEqual([])
})

test('`troupe doctor` reports nodes that run but do not reach each other as a partition, and not as down', async () => {
  const cluster: TestCluster = new TestCluster(['n1', 'n2', 'n3'], 4, {
    answer: (name) => (question, reply) => {
      const node = cluster.nodes.find(({ settings }) => settings.node === name)
      const times = { received: 0, answered: 0 }
      if (question.type === 'facts')
        node?.measure(0, (measured) => reply({ ...GOOD, node: name, ...measured, ...times }))
    },
  })
  await cluster.run(3000)
  for (const peer of ['n1', 'n2'] as NodeId[]) {
    cluster.network.cut('n3' as NodeId, peer)
    cluster.network.cut(peer, 'n3' as NodeId)
  }
  await cluster.run(10_000)
  const [near, far] = ['n1', 'n3'].map((node): Troupe => {
    const driver = cluster.applicationAt(node)
    const computer = cluster.computerOf(driver)
    return createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork() })
  }) as [Troupe, Troupe]
  const answers = Promise.all([near.cluster.status(), near.cluster.nodes(), far.cluster.status()])
  await cluster.run(5_000)
  const [status, nodes, beyond] = await answers
  const reachable = new Set([beyond.answeredBy ?? ''])
  const problems = diagnose({ ...observed([]), status, nodes, reachable })
  expect(problems).toEqual([
    expect.objectContaining({ code: 'PARTITION', message: expect.stringMatching(/^n3 runs, but/) }),
  ])
})

const silent = (node: string): NodeReport => ({ node, facts: undefined, clockAheadMs: 0, travelMs: 0 })

test('`troupe doctor` fails for a node that is up, but says nothing about itself', () => {
  const problems = diagnose(observed([report('n1'), silent('n2'), report('n3')]))
  expect(problems).toMatchObject([{ code: 'NODE_SILENT', message: expect.stringMatching(/^n2 /) }])
  expect(problems.some(needsAction)).toBe(true)
})

test('`troupe doctor` names the link between two nodes that both answer, unless one of them has measured it', () => {
  const cut = report('n2', { roundTrips: { n1: 1 } })
  expect(diagnose(observed([report('n1'), cut, report('n3')]))).toEqual([])
  expect(diagnose(observed([report('n1'), cut, report('n3', { roundTrips: { n1: 1 } })]))).toMatchObject([
    { code: 'PARTITION', message: expect.stringContaining('n2 and n3 both run') },
  ])
})

test('`troupe doctor` blames the link, and not the node, if another node reaches a node that seems down', () => {
  const codesWith = (roundTrips: Record<string, number>) => {
    const seen = observed([report('n1', { roundTrips: { n3: 1 } }), silent('n2'), report('n3', { roundTrips })])
    const members = seen.status.members.map((each) => (each.node === 'n2' ? { ...each, state: 'down' as const } : each))
    return codesOf({ ...seen, status: { ...seen.status, members } })
  }
  expect(codesWith({ n1: 1, n2: 1 })).toEqual(['PARTITION'])
  expect(codesWith({ n1: 1 })).toEqual(['NODE_DOWN'])
})

test('`troupe doctor` blames the link for the silence of a node that only its questions do not reach', () => {
  expect(codesOf(observed([report('n1', { roundTrips: { n3: 1 } }), silent('n2'), report('n3')]))).toEqual([
    'PARTITION',
  ])
})

test('`troupe doctor` names one node if all broken links are its own', () => {
  const nodes = [report('n1', { roundTrips: { n3: 1 } }), report('n2', { roundTrips: {} })]
  expect(diagnose(observed([...nodes, report('n3', { roundTrips: { n1: 1 } })]))).toMatchObject([
    { code: 'PARTITION', message: expect.stringContaining('n2 runs, but does not reach any other node in time') },
  ])
})

test('`troupe doctor` names only the node that all others have lost, if it still answers the command', () => {
  const seen = observed([
    silent('n1'),
    report('n2', { roundTrips: { n3: 1 } }),
    report('n3', { roundTrips: { n2: 1 } }),
  ])
  const members = seen.status.members.map((each) => (each.node === 'n1' ? { ...each, state: 'down' as const } : each))
  const status = { ...seen.status, answeredBy: 'n2', members }
  expect(diagnose({ ...seen, status, reachable: new Set(['n1']) })).toMatchObject([
    { code: 'PARTITION', message: expect.stringMatching(/^n1 runs, but is cut off/) },
  ])
})

test('`troupe doctor` names a node that has not caught up 15 s after its start', () => {
  const seen = observed([report('n1'), report('n2', { startedAt: 5000 }), report('n3')])
  const members = seen.status.members.map((each) =>
    each.node === 'n2' ? { ...each, state: 'starting' as const } : each,
  )
  const at = (now: number) => diagnose({ ...seen, status: { ...seen.status, members }, now })
  expect(at(19_999)).toEqual([])
  expect(at(20_000)).toMatchObject([{ code: 'NODE_BEHIND', message: expect.stringMatching(/^n2 /) }])
})

test('`troupe doctor` names certificates that expire, and who still uses the former secret', () => {
  const certificate = { name: 'n2', file: '/n2.pem', until: 0, isDue: true, hasExpired: false }
  const nodes = [
    report('n1', { certificates: [{ ...certificate, isDue: false }], formerSecret: { nodes: [], clients: 0 } }),
    report('n2', { certificates: [certificate], formerSecret: { nodes: ['n3'], clients: 2 } }),
    report('n3', { certificates: [{ ...certificate, hasExpired: true }] }),
  ]
  expect(diagnose(observed(nodes))).toMatchObject([
    { code: 'CERTIFICATE_EXPIRED', message: expect.stringContaining('on n3, the certificate') },
    {
      code: 'CERTIFICATE_EXPIRES',
      message: expect.stringContaining("'n2' in /n2.pem expires on 1970-01-01 00:00 UTC"),
    },
    { code: 'FORMER_SECRET', message: expect.stringContaining('n3, 2 clients of n2 still use the former secret') },
  ])
})

test('`troupe doctor` finds no loop of dead letters in a queue that has the name of a member of all objects', () => {
  const counts = { waiting: 0, delayed: 0, leased: 0, dead: 1, isPaused: false, oldestWaitingMs: 0, consumers: [] }
  expect(codesOf(observed([report('n1')], { queues: [{ name: 'constructor', ...counts }] }))).toEqual([])
})

test('`troupe doctor` warns of a cluster with two members', () => {
  expect(codesOf(observed([report('n1'), report('n2')]))).toEqual(['TWO_MEMBERS'])
})
