import { expect, test } from 'vitest'
import { LEAST_NAMES, RecentNames } from '../../../../src/base/collection/recent-names.ts'

test('a program that uses ever new names remembers the latest ones and those that it uses often, and forgets the others', () => {
  const names = new RecentNames<number>()
  names.set('once', 1)
  names.set('often', 2)
  for (let at = 0; at < 3 * LEAST_NAMES; at++) {
    names.set(`name ${at}`, at)
    names.get('often')
  }
  const latest = Array.from({ length: LEAST_NAMES - 2 }, (_, at) => names.get(`name ${3 * LEAST_NAMES - 1 - at}`))
  expect([names.get('once'), names.get('often'), latest.includes(undefined)]).toEqual([undefined, 2, false])
})

test('once a name is deleted from the list of recently used names, it is forgotten, however long ago it was first used', () => {
  const names = new RecentNames<number>()
  names.set('early', 1)
  for (let at = 0; at < LEAST_NAMES; at++) names.set(`name ${at}`, at)
  names.get('early')
  names.delete('early')
  expect(names.get('early')).toBeUndefined()
})
