import { expect, test } from 'vitest'
import { CANARIES } from '../canary/canaries.mjs'
import { Modules } from '../canary/plant.mjs'

const BUG = {
  name: 'count a majority one short',
  file: 'quorum.js',
  find: 'return atLeast(votes, majorityOf(voters));',
  replace: 'return atLeast(votes, majorityOf(voters) - 1);',
}
const QUORUM = `import { atLeast, majorityOf } from './count.js';
export function hasWon(votes, voters) {
    return atLeast(votes, majorityOf(voters));
}`
const PLANTED = QUORUM.replace('(voters))', '(voters) - 1)')

function plant(modules: Record<string, string>, bug = BUG) {
  return new Modules(new Map(Object.entries(modules))).plant(bug)
}

test('there are at most 210 planted bugs, each with a name of its own', () => {
  expect(CANARIES.length).toBeLessThanOrEqual(210)
  expect(new Set(CANARIES.map(({ name }) => name)).size).toBe(CANARIES.length)
})

test('a bug is planted in its own file, even if another has the same code', () => {
  expect(plant({ 'other.js': QUORUM, 'quorum.js': QUORUM })).toMatchObject({ file: 'quorum.js', text: PLANTED })
})

test('a bug follows its code to another file, and takes over new names', () => {
  const rename = (text: string) => text.replaceAll('voters', 'members').replaceAll('majorityOf', 'quorumOf')
  expect(plant({ 'vote.js': rename(QUORUM) })).toMatchObject({ file: 'vote.js', text: rename(PLANTED) })
})

test('a bug follows code that a formatter has wrapped', () => {
  const wrapped = QUORUM.replace(
    '(votes, majorityOf(voters))',
    '(\n  votes,\n  // Half, and one.\n  majorityOf(voters),\n)',
  )
  expect(plant({ 'quorum.js': wrapped }).text).toBe(PLANTED)
})

test('a bug is refused if its code has changed, or fits several places equally well', () => {
  expect(() => plant({ 'quorum.js': QUORUM.replace('atLeast(votes, ', '(votes >= ') })).toThrow(
    'no module has the code',
  )
  const swapped = QUORUM.replace('votes, majorityOf(voters)', 'voters, majorityOf(votes)')
  expect(() => plant({ 'quorum.js': swapped })).toThrow('no module has the code')
  expect(() => plant({ 'one.js': QUORUM, 'two.js': QUORUM })).toThrow('2 places fit')
})

test('a bug that would only throw is refused', () => {
  const bug = { ...BUG, replace: 'return atLeast(ballots, voters.learners);' }
  expect(() => plant({ 'quorum.js': QUORUM }, bug)).toThrow('uses ballots, learners, which quorum.js lacks')
  expect(() => plant({ 'quorum.js': QUORUM }, { ...BUG, replace: 'return (' })).toThrow('a syntax error')
})
