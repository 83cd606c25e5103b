import { expect, test } from 'vitest'
import { defineMap } from '../../../../../../../src/api/data/map/map.ts'
import { createTroupe } from '../../../../../../../src/api/runtime/open-troupe.ts'
import type { GroupId, NodeId } from '../../../../../../../src/base/identity.ts'
import { FRAME } from '../../../../../../../src/native/format/wire/request.ts'
import { TestCluster } from '../../cluster.ts'

const [N1, N2] = ['n1', 'n2'] as [NodeId, NodeId]

/** Three nodes, of which n1 leads all groups. `drops` may keep a frame from being sent. */
async function start(shards: number) {
  const wire = { sent: [] as (number | undefined)[], drops: (_from: string, _to: string, _frame: Uint8Array) => false }
  const cluster = new TestCluster(['n1', 'n2', 'n3'], shards, {
    network(node, network) {
      const send = network.send.bind(network)
      network.send = (to, frame) => {
        if (node === 'n1' && frame.length > 1) wire.sent.push(frame[0])
        return wire.drops(node, to, frame) || send(to, frame)
      }
      return network
    },
  })
  const mapAt = (node: string) => {
    const driver = cluster.applicationAt(node)
    const clock = cluster.computerOf(driver)
    return createTroupe({ driver, clock, scheduler: clock, random: cluster.random.fork() }).map(
      defineMap<string>('map'),
    )
  }
  await cluster.run(2000)
  for (const { groups } of cluster.nodes)
    for (const group of groups.values()) group.submit({ type: 'transfer', to: N1 })
  const map = mapAt('n1')
  await Promise.all([map.set('0', 'old'), cluster.run(1000)])
  /** Returns the answers that arrive within this time. */
  const read = async (keys: number, ms: number) => {
    const answers: unknown[] = []
    const note = (answer: unknown) => answers.push(answer)
    wire.sent = []
    for (let key = 0; key < keys; key++) map.get(`${key}`).then((entry) => note(entry?.value), note)
    await new Promise(setImmediate)
    await cluster.run(ms)
    return answers
  }
  const count = (type: number) => wire.sent.filter((sent) => sent === type).length
  return { cluster, wire, mapAt, read, count }
}

test('one question to one peer confirms the reads of all shards in a turn', async () => {
  const { read, count } = await start(8)
  await read(1, 3)
  expect(await read(64, 3)).toHaveLength(64)
  expect([count(FRAME.round), count(FRAME.envelope)]).toEqual([1, 0])
})

test('when the faster peer falls silent, only the reads of that moment wait for the other one', async () => {
  const { read, wire } = await start(2)
  wire.drops = (from) => from === 'n3'
  await read(1, 3)
  wire.drops = (from) => from === 'n2'
  const late = await read(1, 3)
  expect(late).toEqual([])
  await read(0, 10)
  expect([late, await read(1, 3), await read(1, 3)]).toEqual([['old'], ['old'], ['old']])
})

test('a leader that does not know of its successor gets no confirmation of a read', async () => {
  const { cluster, read, wire, mapAt, count } = await start(1)
  wire.drops = (_, to, frame) => to === 'n1' && frame[0] === FRAME.envelope
  const group = cluster.nodes[0]?.groups.get(1 as GroupId)
  group?.submit({ type: 'transfer', to: N2 })
  await Promise.all([mapAt('n2').set('0', 'new'), cluster.run(300)])
  const answers = await read(1, 100)
  expect([group?.isLeader, count(FRAME.round), answers]).toEqual([true, 2, []])
  wire.drops = () => false
  await cluster.run(1000)
  expect(answers).toEqual(['new'])
})
