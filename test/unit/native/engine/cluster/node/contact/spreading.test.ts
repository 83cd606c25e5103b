import { expect, test } from 'vitest'
import { type Load, Spreading } from '../../../../../../../src/native/engine/cluster/node/contact/spreading.ts'

/** Returns the seconds in which the decision has changed. */
function changes(seconds: number, loads: (second: number, isSpread: boolean) => readonly Load[]): number[] {
  const spreading = new Spreading()
  return Array.from({ length: seconds }, (_, at) => at + 1).filter((second) =>
    spreading.review(loads(second, spreading.isSpread), 1000, second * 1000),
  )
}

const one = (busy: number, rate: number): Load[] => [{ busy, rate }]
const three = (busy: number, rate: number): Load[] => Array.from({ length: 3 }, () => ({ busy, rate: rate / 3 }))

test('the work spreads after ten busy seconds, and stays spread under the same load', () => {
  expect(changes(7200, (_, isSpread) => (isSpread ? three(0.4, 900) : one(0.9, 900)))).toEqual([10])
})

test('bursts of five seconds do not spread the work', () => {
  expect(changes(600, (second) => one(second % 10 < 5 ? 1 : 0.2, 900))).toEqual([])
})

test('an engine that is busy without requests does not spread the work', () => {
  expect(changes(600, () => [...one(0.1, 900), ...one(1, 0)])).toEqual([])
})

test('one long pause of the engine does not spread the work', () => {
  expect(new Spreading().review(one(1, 900), 60_000, 60_000)).toBe(false)
})

test('the work gathers 30 s after the rate has halved, although three engines together work more than one can', () => {
  expect(changes(600, (second) => (second <= 100 ? one(0.9, 900) : three(0.5, 400)))).toEqual([10, 130])
})

test('the work gathers at the same rate if the engines are nearly idle', () => {
  expect(changes(600, (second) => (second <= 100 ? one(0.9, 900) : three(0.1, 900)))).toEqual([10, 130])
})

test('the work stays spread while an engine is busy with few requests', () => {
  expect(changes(600, (second) => one(0.9, second <= 100 ? 900 : 9))).toEqual([10])
})

test('the work stops swinging under a load that returns every two minutes', () => {
  const bursts = (second: number) => ((second - 1) % 120 < 20 ? one(1, 900) : one(0, 0))
  expect(changes(7200, bursts)).toEqual([10, 50, 130, 200, 250])
})
