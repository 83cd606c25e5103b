import { expect, test } from 'vitest'
import { encodeState, NO_BALLOT } from '../../../../../../src/native/engine/protocol/paxos/state.ts'
import { GET, Scene, set, shown } from './scene.ts'

const OLD = ['n1', 'n2', 'n3']
const NEW = ['n4', 'n5', 'n6']
const KEYS = Array.from({ length: 200 }, (_, at) => `m\0${at}`)

function withLearners(keys: readonly string[]): Scene {
  const scene = new Scene(1, 6)
  scene.configure(OLD, [], NEW)
  scene.run(20)
  for (const key of keys) scene.call('n1', key, set('a'))
  scene.run(20)
  return scene
}

/** Lets the new acceptors go on alone. Returns how many registers each old one has read. */
function handOver(scene: Scene, scanning: readonly string[] = OLD): readonly number[] {
  scene.configure(OLD, NEW)
  const isScanned = (): boolean => scanning.every((node) => scene.core(node).scanned === scene.latest?.epoch)
  scene.run(5000, isScanned)
  expect(isScanned()).toBe(true)
  const counts = OLD.map((node) => scene.core(node).scannedCount)
  scene.configure(NEW, [], OLD)
  scene.run(20)
  return counts
}

test('learners that have followed all changes become acceptors without the read of a register', () => {
  expect(handOver(withLearners(KEYS))).toEqual([0, 0, 0])
})

test('a learner that has missed a change gets it, and most other registers are not read', () => {
  const scene = withLearners(KEYS)
  scene.site('n4').isCutOff = true
  scene.call('n1', 'm\x007', set('b'))
  scene.run(20)
  scene.site('n4').isCutOff = false
  expect(Math.max(...handOver(scene))).toBeLessThan(KEYS.length / 4)
  expect(scene.core('n4').registers.get('m\x007')).toEqual(scene.core('n5').registers.get('m\x007'))
  expect(shown(scene.call('n4', 'm\x007', GET))).toBe('b')
})

const BALLOT = { round: 50, proposer: 1 }
const UNCHOSEN = {
  ballot: BALLOT,
  next: { round: 51, proposer: 1 },
  state: encodeState({ revision: 50, value: new TextEncoder().encode('old'), marks: [BALLOT], dropped: 0 }),
}

/** Writes a register without n1, and reads it with n1. */
function readAfterWrite(scene: Scene, key: string): string {
  scene.site('n1').isCutOff = true
  expect(shown(scene.call('n4', key, set('new')))).toBe('written')
  scene.run(20)
  scene.site('n1').isCutOff = false
  scene.site('n5').isCutOff = true
  scene.configure(['n1', 'n4', 'n5'])
  scene.run(20)
  return shown(scene.call('n4', key, GET))
}

test('a state that only a former acceptor has accepted does not replace a later write', () => {
  const key = 'm\0k'
  const scene = withLearners([key])
  scene.core('n1').registers.accept(key, UNCHOSEN)
  handOver(scene)
  expect(readAfterWrite(scene, key)).toBe('new')
})

test('such a state does not replace a later write either if the promise for it was erased', () => {
  const key = 'm\0k'
  const scene = withLearners([])
  scene.site('n2').isCutOff = true
  scene.call('n3', key, set('a'))
  scene.run(20)
  scene.site('n2').isCutOff = false
  scene.core('n2').registers.promise(key, UNCHOSEN.ballot)
  scene.core('n2').registers.erase(key, NO_BALLOT)
  scene.core('n1').registers.accept(key, UNCHOSEN)
  scene.site('n1').isCutOff = true
  handOver(scene, ['n2', 'n3'])
  scene.site('n2').isCutOff = true
  expect(readAfterWrite(scene, key)).toBe('new')
})
