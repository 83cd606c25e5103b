/** Measures in virtual time how long each kind of work pauses when one of three replicas stops or dies. */

import { afterEach, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import * as library from '../../src/index.ts'
import { defineWork, drive, LIMIT_MS, longestOf, type Note, serve } from '../deploy-work.mjs'
import { Replica } from './replica.ts'
import { Scene, SPREAD } from './scene.ts'

let scene: Scene
afterEach(() => scene.close())

const VICTIMS = ['a client', 'the hub', 'a follower', 'one of several leaders', 'the hub of clients'] as const
const CASES = VICTIMS.flatMap((victim) =>
  (['drain', 'close', 'kill'] as const).map((end) => ({ victim, end, limit: LIMIT_MS[end === 'kill' ? end : 'stop'] })),
)

test.for(CASES)('no work pauses for more than $limit ms at the $end of $victim', async (row) => {
  const { victim, end, limit } = row
  scene = await Scene.begin({
    shards: 4,
    seed: 2 * CASES.indexOf(row),
    ...(victim === 'one of several leaders' && SPREAD),
  })
  await scene.pass(20_000)
  const nodes = victim === 'a follower' ? [...scene.followers, scene.leader] : [scene.leader, ...scene.followers]
  const notes: Note[] = []
  const replicas = []
  for (const [at, node] of nodes.entries()) {
    const isClient = victim === 'a client' || (victim === 'the hub of clients' && at > 0)
    const replica = new Replica(scene, `replica-${at}`, isClient ? undefined : node)
    const now = (): number => replica.computer.wallTime()
    const work = defineWork(library, { now, sleep: replica.sleep, note: (note) => notes.push(note) })
    const troupe = replica.open({ entities: [work.entity], workflows: [work.workflow] })
    await scene.settled(serve(troupe, work))
    await scene.pass(500)
    replicas.push({ replica, troupe, work })
  }
  const [first, second] = [required(replicas[0], 'a replica'), required(replicas[1], 'a replica')]
  let isOver = false
  void drive(second.troupe, second.work, () => isOver)
  await scene.pass(1500 + scene.random.below(1000))

  const since = second.work.now() - 500
  if (end === 'kill') first.replica.kill()
  else await scene.settled(first.troupe[end]())
  await scene.pass(3000)
  isOver = true
  await scene.pass(limit)

  expect(Object.entries(longestOf(notes, since)).filter(([, pause]) => pause > limit)).toEqual([])
})
