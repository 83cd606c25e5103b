import { expect, test } from 'vitest'
import { TroupeError } from '../../../../src/base/error.ts'
import type { GroupId, NodeId } from '../../../../src/base/identity.ts'
import type { NodeEvent } from '../../../../src/native/engine/cluster/node/shared/ports.ts'
import { EventLog } from '../../../../src/platform/engine/event-log.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'

const [a, b] = ['a', 'b'] as NodeId[] as [NodeId, NodeId]
const reach = { reached: 1, members: 3 }

function codesOf(events: readonly NodeEvent[]): string[] {
  const codes: string[] = []
  const log = new EventLog('a', new Log({ wallTime: () => 0 }, ({ code }) => codes.push(code)))
  for (const event of events) log.add(event)
  return codes
}

test('the log says what the loss of a majority means, and what to do', () => {
  const lines: string[] = []
  const log = new Log({ wallTime: () => 0 }, ({ code, message }) => lines.push(`${code}: ${message}`))
  new EventLog('a', log).add({ type: 'majority-lost', ...reach })
  expect(lines).toEqual([
    'MAJORITY_LOST: this node has lost the majority: this node reaches 1 of 3 members, itself included. Writes and ' +
      'linearizable reads fail here until it reaches 2 members. Start the missing nodes, or repair the network',
  ])
})

test('the log says that a drifting clock switches leases off, and when the clocks agree again', () => {
  const lines: string[] = []
  const log = new EventLog(
    'a',
    new Log({ wallTime: () => 0 }, ({ code, message }) => lines.push(`${code}: ${message}`)),
  )
  log.add({ type: 'clock-drift', node: b, rate: 1.2 })
  log.add({ type: 'clock-back', node: b })
  expect(lines).toEqual([
    expect.stringMatching(/^CLOCK_DRIFT: the clock of node b runs at 120 % .* asks a majority for reads until/),
    "CLOCK_BACK: the clock of node b agrees with this node's again",
  ])
})

test('the log reports each loss and return of a node, but reports an outdated directory or a refused node only once', () => {
  const lost: NodeEvent = { type: 'node-lost', node: b, ...reach }
  expect(codesOf([lost, { ...lost, type: 'node-back' }, lost])).toEqual(['NODE_LOST', 'NODE_BACK', 'NODE_LOST'])
  const outdated: NodeEvent = { type: 'outdated', node: a }
  expect(codesOf([outdated, outdated, { type: 'recovered', node: a }, outdated])).toEqual([
    'DATA_DAMAGED',
    'DATA_RECOVERED',
    'DATA_DAMAGED',
  ])
  const refused: NodeEvent = { type: 'stranger', node: b, reason: 'its name is taken' }
  expect(codesOf([refused, refused, { ...refused, reason: 'it has 4 shards' }])).toHaveLength(2)
})

test('the log reports only the first repair of a damaged payload, and only the first malformed message from each node', () => {
  const repaired: NodeEvent = { type: 'piece-repaired', group: 1 as GroupId, from: b }
  expect(codesOf([repaired, { ...repaired, from: a }])).toHaveLength(1)
  const malformed: NodeEvent = { type: 'malformed', node: b, error: new TroupeError('DATA_DAMAGED', 'a bad frame') }
  expect(codesOf([malformed, malformed, { ...malformed, node: a }])).toHaveLength(2)
})

test('the log promises a repair of damaged data only if another node has a copy', () => {
  const lines: string[] = []
  const log = new EventLog('a', new Log({ wallTime: () => 0 }, ({ message }) => lines.push(message)))
  const error = new TroupeError('DATA_DAMAGED', 'damaged', { details: { file: 'snapshot', offset: 9 } })
  for (const isAlone of [false, true]) log.add({ type: 'damaged', group: 1 as GroupId, error, isAlone })
  expect(lines).toEqual([
    expect.stringMatching(/byte 9\)\. This replica gets everything again from the leader/),
    expect.stringMatching(/byte 9\)\. No other node has this data, .* run `troupe repair`/),
  ])
})

test('the log says why a split would not help a busy shard', () => {
  const lines: string[] = []
  const log = new Log({ wallTime: () => 0 }, ({ code, message }) => lines.push(`${code}: ${message}`))
  new EventLog('a', log).add({ type: 'unsplit', shard: 7, obstacle: 'hot-key' })
  expect(lines).toEqual([expect.stringMatching(/^HOT_KEY: a split would not relieve shard 7, because one key gets/)])
})
