import { expect, test } from 'vitest'
import {
  decideLocalSnapshot,
  decideSnapshot,
  type GroupFacts,
  type LocalLogFacts,
  type SnapshotDecision,
} from '../../../../../src/native/engine/host/snapshot-policy.ts'

const LIMITS = { bytesBetween: 1000, stretch: 2, entriesBetween: 50, entriesKept: 0 }

const GROUP: GroupFacts = {
  share: 100,
  snapshot: { bytes: 0 },
  logged: { bytes: 0, entries: 0 },
  keepsCovered: false,
  mapBytes: 0,
  backlogBytes: 0,
  isDraining: false,
}

const logged = (bytes: number, entries = 1): Partial<GroupFacts> => ({ logged: { bytes, entries } })
const LARGE = { snapshot: { bytes: 800 } }
const EARLY = { snapshot: { bytes: 800, isEarly: true } }
const COLD = { ...LARGE, mapBytes: 5000 }
const HUGE = { snapshot: { bytes: 100 * 4096 } }

test.for<[string, Partial<GroupFacts>, SnapshotDecision]>([
  ['less log than its share', logged(99), 'not-yet'],
  ['as much log as its share', logged(100), 'now'],
  ['large maps and less log than its stretched share', { ...logged(199), mapBytes: 1000 }, 'when-idle'],
  ['large maps and as much log as its stretched share', { ...logged(200), mapBytes: 1000 }, 'now'],
  ['four times as much log as maps', { ...logged(120), mapBytes: 30 }, 'now'],
  ['cold maps and less log than half its snapshot', { ...COLD, ...logged(399) }, 'when-idle'],
  ['cold maps and as much log as half its snapshot', { ...COLD, ...logged(400) }, 'now'],
  [
    'few cold keys and less than its stretched share',
    { ...COLD, snapshot: { bytes: 150 }, ...logged(199) },
    'when-idle',
  ],
  ['few cold keys and its stretched share', { ...COLD, snapshot: { bytes: 150 }, ...logged(200) }, 'now'],
  ['less log than a quarter of its snapshot', { ...LARGE, ...logged(199) }, 'not-yet'],
  ['as much log as a quarter of its snapshot', { ...LARGE, ...logged(200) }, 'when-idle'],
  ['a little less log than its snapshot', { ...LARGE, ...logged(799) }, 'when-idle'],
  ['as much log as its snapshot', { ...LARGE, ...logged(800) }, 'now'],
  ['as much log as half of an early snapshot', { ...EARLY, ...logged(400) }, 'now'],
  ['a backlog of more than half its log', { ...logged(1000), backlogBytes: 501 }, 'not-yet'],
  ['a backlog of half its log', { ...logged(1000), backlogBytes: 500 }, 'now'],
  ['a long log and a backlog that is being worked off', { ...logged(1000), isDraining: true }, 'not-yet'],
  ['many entries, even while a backlog is worked off', { ...logged(1, 50), isDraining: true }, 'now'],
  ['many entries, but few for its huge snapshot', { ...HUGE, ...logged(1, 99) }, 'not-yet'],
  ['an entry for each 4 KiB of its huge snapshot', { ...HUGE, ...logged(1, 100) }, 'now'],
  ['a damaged snapshot', { demand: 'damaged', keepsCovered: true }, 'now'],
  ['old segments that its snapshot covers', { demand: 'pinning', keepsCovered: true }, 'truncate'],
  ['old segments after its snapshot', { demand: 'pinning' }, 'now'],
  ['no new entry in a sweep', { demand: 'sweep' }, 'truncate'],
  ['a new entry in a sweep', { demand: 'sweep', ...logged(1) }, 'now'],
  ['no new entry, but less data, in a sweep', { demand: 'shrunk' }, 'now'],
])('the policy decides about the snapshot of a group with %s', ([, facts, decision]) => {
  expect(decideSnapshot({ ...GROUP, ...facts }, LIMITS)).toBe(decision)
})

test.for<[string, Partial<LocalLogFacts>, ReturnType<typeof decideLocalSnapshot>]>([
  ['is as long as its data', { loggedBytes: 200 }, 'not-yet'],
  ['is longer than its data, but not than its share', { loggedBytes: 100, dataBytes: 10 }, 'not-yet'],
  ['is longer than its data', { loggedBytes: 201 }, 'write-planned'],
  ['is twice as long as data that omits changes', { loggedBytes: 400, omitsChanged: true }, 'plan'],
  ['is more than twice as long as data that omits changes', { loggedBytes: 401, omitsChanged: true }, 'write-planned'],
  ['keeps old segments', { isPinning: true }, 'now'],
  ['has lost most of much data', { savedBytes: 300_000 }, 'now'],
  ['has lost most of little data', { savedBytes: 200_000 }, 'not-yet'],
])('the policy decides about the snapshot of a local log that %s', ([, facts, decision]) => {
  const usual = { share: 100, loggedBytes: 1, dataBytes: 200, savedBytes: 200, isPinning: false, omitsChanged: false }
  expect(decideLocalSnapshot({ ...usual, ...facts })).toBe(decision)
})
