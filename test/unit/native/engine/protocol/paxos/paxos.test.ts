import { expect, test } from 'vitest'
import type { Outcome } from '../../../../../../src/native/engine/protocol/paxos/request.ts'
import { CHANGES_PER_ROUND, type Change } from '../../../../../../src/native/format/wire/register.ts'
import { GET, remove, Scene, set, shown } from './scene.ts'

function threeNodes(): Scene {
  const scene = new Scene(1, 3)
  scene.configure(['n1', 'n2', 'n3'])
  scene.run(10)
  return scene
}

test('a node reads the value that another node has written to a Paxos register', () => {
  const scene = threeNodes()
  expect(shown(scene.call('n1', 'm\0k', set('a')))).toBe('written')
  for (const node of ['n1', 'n2', 'n3']) expect(shown(scene.call(node, 'm\0k', GET))).toBe('a')
  expect(shown(scene.call('n2', 'm\0k', set('b')))).toBe('written')
  for (const node of ['n1', 'n2', 'n3']) expect(shown(scene.call(node, 'm\0k', GET))).toBe('b')
  expect(shown(scene.call('n3', 'm\0other', GET))).toBe('absent')
})

test('if a node writes a Paxos register again, the write needs one round trip, and so does a read', () => {
  const scene = threeNodes()
  scene.delayMs = [25, 25]
  scene.call('n1', 'm\0k', set('a'))
  for (const change of [set('b'), set('c'), GET]) {
    const begun = scene.time.now()
    scene.call('n1', 'm\0k', change)
    expect(scene.time.now() - begun).toBeLessThan(51)
  }
})

test('a change of a Paxos register that names a revision happens only if the register still has this revision', () => {
  const scene = threeNodes()
  expect(shown(scene.call('n1', 'm\0k', set('a', 5)))).toBe('conflict')
  const written = scene.call('n1', 'm\0k', set('a', 0))
  const revision = typeof written === 'string' ? 0 : written.revision
  expect(shown(scene.call('n2', 'm\0k', set('b', 0)))).toBe('conflict')
  expect(scene.call('n2', 'm\0k', set('b', revision + 1))).toMatchObject({ status: 'conflict', revision })
  expect(shown(scene.call('n2', 'm\0k', set('b', revision)))).toBe('written')
  expect(shown(scene.call('n3', 'm\0k', remove(revision)))).toBe('conflict')
  expect(shown(scene.call('n3', 'm\0k', remove()))).toBe('deleted')
  expect(shown(scene.call('n3', 'm\0k', remove()))).toBe('absent')
})

test('when one of three nodes is lost, calls on Paxos registers take no longer through the other two', () => {
  for (const lost of ['n1', 'n2', 'n3']) {
    const scene = threeNodes()
    for (const node of ['n1', 'n2', 'n3']) scene.call(node, `m\0${node}`, set('a'))
    scene.site(lost).isCutOff = true
    for (const node of ['n1', 'n2', 'n3'].filter((other) => other !== lost)) {
      const begun = scene.time.now()
      for (let call = 0; call < 10; call++) {
        expect(shown(scene.call(node, `m\0${node}`, set(String(call))))).toBe('written')
        expect(shown(scene.call(node, `m\0${node}`, GET))).toBe(String(call))
      }
      // Each call takes one round trip of 2 ms, as before.
      expect(scene.time.now() - begun).toBeLessThan(41)
    }
  }
})

test('a node without a majority refuses changes of Paxos registers, and these changes do not take effect later', () => {
  const scene = threeNodes()
  scene.call('n1', 'm\0k', set('a'))
  scene.site('n3').isCutOff = true
  expect(scene.call('n3', 'm\0k', set('lost'))).toBe('no-quorum')
  expect(scene.call('n3', 'm\0k', GET)).toBe('no-quorum')
  scene.call('n1', 'm\0k', set('b'))
  scene.site('n3').isCutOff = false
  for (const node of ['n3', 'n1', 'n2']) expect(shown(scene.call(node, 'm\0k', GET))).toBe('b')
})

test('when all acceptors can be reached, they erase deleted Paxos registers from their memory', () => {
  const scene = threeNodes()
  const stored = (): number[] => [...scene.sites.values()].map(({ core }) => [...(core?.registers.keys() ?? [])].length)
  for (let key = 0; key < 20; key++) scene.call('n1', `m\0${key}`, set('a'))
  scene.site('n3').isCutOff = true
  for (let key = 0; key < 20; key++) expect(shown(scene.call('n2', `m\0${key}`, remove()))).toBe('deleted')
  scene.run(20_000)
  expect(stored()).toEqual([20, 20, 20])
  scene.site('n3').isCutOff = false
  scene.run(60_000)
  expect(stored()).toEqual([0, 0, 0])
  expect([...scene.sites.values()].map(({ core }) => core?.uncollected)).toEqual([0, 0, 0])
  expect(shown(scene.call('n3', 'm\0' + '7', GET))).toBe('absent')
})

test('a write to a Paxos register succeeds while the acceptors erase the deleted value', { tags: 'long' }, () => {
  const outcomes = new Set<string>()
  let erased = 0
  for (let at = 0; at < 400; at++) {
    const scene = new Scene(at, 3)
    scene.configure(['n1', 'n2', 'n3'])
    scene.run(10)
    scene.delayMs = [1, 30]
    scene.call('n1', 'm\0k', set('a'))
    scene.call('n1', 'm\0k', remove())
    scene.run(3000, () => scene.sent.includes('erase') || scene.core('n1').uncollected === 0)
    scene.run(scene.random.next() * 40)
    outcomes.add(shown(scene.call('n2', 'm\0k', set('b'))))
    if (scene.sent.includes('erase')) erased++
  }
  expect([[...outcomes], erased]).toEqual([['written'], 400])
})

test('a deleted Paxos register is erased even if a node crashed while it changed the register', () => {
  const scene = threeNodes()
  scene.call('n1', 'm\0k', set('a'))
  scene.call('n1', 'm\0k', remove())
  const deadline = scene.time.now() + 1000
  scene.core('n2').submit({ key: 'm\0k', change: set('b'), deadline, done: () => {} }, scene.time.now())
  // The acceptors have promised a ballot, and their answers are under way.
  scene.run(1.5)
  scene.crash('n2')
  scene.start('n2')
  scene.run(20_000)
  expect([...scene.sites.values()].map(({ core }) => [...(core?.registers.keys() ?? [])])).toEqual([[], [], []])
})

test('the revision of a Paxos register grows even if the register was deleted and erased meanwhile', () => {
  const scene = threeNodes()
  let last = 0
  for (let round = 0; round < 5; round++) {
    for (const change of [set('a'), set('b'), remove(), remove()]) {
      const result = scene.call(`n${1 + (round % 3)}`, 'm\0k', change)
      const revision = typeof result === 'string' ? 0 : result.revision
      expect(revision).toBeGreaterThanOrEqual(last + (shown(result) === 'absent' ? 0 : 1))
      last = revision
    }
    scene.run(round % 2 === 0 ? 20_000 : 0)
  }
})

test('a read of a Paxos register returns only a value that stays when acceptors crash', () => {
  const scene = threeNodes()
  scene.call('n1', 'm\0k', set('a'))
  for (const [id, syncMs] of [10, 20, 40, 80].entries()) {
    scene.syncMs = syncMs
    const change = { key: 'm\0k', change: set(`b${id}`), deadline: scene.time.now() + 1000, done: () => {} }
    scene.core('n1').submit(change, scene.time.now())
    // The acceptors have the value now, but not on their disks.
    scene.run(1.5)
    const found = shown(scene.call('n3', 'm\0k', GET))
    for (const node of ['n1', 'n2', 'n3']) scene.crash(node)
    for (const node of ['n1', 'n2', 'n3']) scene.start(node)
    scene.run(100)
    expect(shown(scene.call('n3', 'm\0k', GET))).toBe(found)
  }
})

test('if a message to a Paxos acceptor was sent twice, the answer to the first copy counts', () => {
  const scene = threeNodes()
  scene.delayMs = [400, 400]
  expect(shown(scene.call('n1', 'm\0k', set('a'), 5000))).toBe('written')
  expect(shown(scene.call('n2', 'm\0k', GET, 5000))).toBe('a')
})

test('new acceptors get all Paxos registers before they replace the old ones', { tags: 'long' }, () => {
  const scene = new Scene(1, 6)
  scene.configure(['n1', 'n2', 'n3'])
  scene.run(10)
  for (let key = 0; key < 50; key++) scene.call('n1', `m\0${key}`, set(String(key)))
  scene.call('n1', 'm\0gone', set('a'))
  scene.call('n1', 'm\0gone', remove())
  scene.configure(['n1', 'n2', 'n3'], ['n4', 'n5', 'n6'])
  scene.run(1000)
  expect(['n1', 'n2', 'n3', 'n4'].map((node) => scene.core(node).scanned)).toEqual([2, 2, 2, undefined])
  scene.configure(['n4', 'n5', 'n6'])
  scene.run(10)
  for (const node of ['n1', 'n2', 'n3']) scene.crash(node)
  for (let key = 0; key < 50; key++) expect(shown(scene.call('n4', `m\0${key}`, GET))).toBe(String(key))
  expect(shown(scene.call('n4', 'm\0gone', GET))).toBe('absent')
})

/** Leaves a change in n1 alone: the others promise its ballot, and do not get its state. */
function strand(scene: Scene, change: Change): void {
  scene.core('n1').submit({ key: 'm\0k', change, deadline: scene.time.now() + 50, done: () => {} }, scene.time.now())
  scene.run(100, () => scene.sent.includes('accept'))
  scene.site('n1').isCutOff = true
  scene.run(300)
}

test('a deletion of an absent Paxos register outdates an earlier write that only a minority has accepted', () => {
  const scene = threeNodes()
  strand(scene, set('early'))
  expect(scene.core('n1').registers.get('m\0k')?.state).toBeDefined()
  expect(shown(scene.call('n2', 'm\0k', remove()))).toBe('absent')
  scene.site('n1').isCutOff = false
  scene.site('n3').isCutOff = true
  expect(shown(scene.call('n1', 'm\0k', GET))).toBe('absent')
})

test('a write to a Paxos register happens only in its rounds, also if the register was erased meanwhile', () => {
  const scene = threeNodes()
  const within = (change: Change, after: number, until: number) => ({ ...change, rounds: { after, until } })
  expect(shown(scene.call('n1', 'm\0k', within(set('a'), 0, 100)))).toBe('written')
  // The node that does not hear of the deletion finds out with its next ballot.
  scene.site('n3').isCutOff = true
  expect(scene.call('n1', 'm\0k', within(remove(), 100, 200))).toMatchObject({ revision: 101 * CHANGES_PER_ROUND })
  scene.run(10)
  scene.site('n3').isCutOff = false
  expect(shown(scene.call('n3', 'm\0k', within(set('b'), 0, 100)))).toBe('late')
  scene.run(20_000)
  expect([...scene.core('n2').registers.keys()]).toEqual([])
  expect(shown(scene.call('n2', 'm\0k', within(set('b'), 0, 100)))).toBe('late')
  expect(shown(scene.call('n2', 'm\0k', GET))).toBe('absent')
})

test('a node that cannot tell whether its attempt has happened repeats no write of it behind a later one', () => {
  const scene = threeNodes()
  const outcomes: string[] = []
  const done = (outcome: Outcome): void => void outcomes.push(shown(outcome))
  for (const change of [remove(), set('later')])
    scene.core('n1').submit({ key: 'm\0k', change, deadline: Number.POSITIVE_INFINITY, done }, scene.time.now())
  // The others accept the state, and their answers are lost.
  scene.run(100, () => scene.sent.includes('accepted'))
  scene.site('n1').isCutOff = true
  // Each start of a node is another proposer, so that the state loses the mark of n1.
  for (let start = 0; start < 17; start++) {
    scene.crash('n2')
    scene.start('n2')
    expect(shown(scene.call('n2', 'm\0k', set('other')))).toBe('written')
  }
  scene.site('n1').isCutOff = false
  scene.run(5000, () => outcomes.length === 2)
  expect(outcomes).toEqual(['unknown', 'unknown'])
  expect(shown(scene.call('n3', 'm\0k', GET))).toBe('other')
})
