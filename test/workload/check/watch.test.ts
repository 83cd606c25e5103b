import { describe, expect, test } from 'vitest'
import { checkWatches, type WatchEvent, type WatchRecord, type WriteRecord } from './watch.ts'

const write = (value: string, revision: number | undefined, more: Partial<WriteRecord> = {}): WriteRecord => ({
  type: 'write',
  key: 'k',
  value,
  invokedAt: 10,
  outcome: 'ok',
  revision,
  ...more,
})
const watch = (changes: readonly (readonly [string, number])[], more: Partial<WatchRecord> = {}): WatchRecord => ({
  type: 'watch',
  name: 'w',
  range: { from: '', until: '' },
  stoodAt: 5,
  end: 'current',
  changes: changes.map(([value, revision]) => ({ key: 'k', value, revision })),
  ...more,
})
const check = (...history: readonly WatchEvent[]): string => checkWatches(history).join('\n')
const three = [write('a', 1), write('b', 2), write('c', 3)]

describe('checkWatches accepts', () => {
  const cases: readonly (readonly [string, WatchEvent[]])[] = [
    [
      'a watch that shows every change in order',
      [
        ...three,
        watch([
          ['a', 1],
          ['b', 2],
          ['c', 3],
        ]),
      ],
    ],
    ['a watch of other keys', [...three, watch([], { range: { from: 'a', until: 'k' } })]],
    ['a watch that lacks changes from before its start', [...three, watch([['c', 3]], { stoodAt: 20 })]],
    ['a change whose write got no answer', [write('a', undefined, { outcome: 'unknown' }), watch([['a', 1]])]],
    ['a deletion by an unknown client', [watch([['', 1]])]],
    ['a deletion of an absent key without a change', [write('', undefined), watch([])]],
    ['a watch that ended before the last changes', [...three, watch([['a', 1]], { end: 'left' })]],
    ['a watch that ended as compacted before the last changes', [...three, watch([['a', 1]], { end: 'compacted' })]],
  ]
  test.each(cases)('after a simulation, the checker of watches accepts %s', (_, history) =>
    expect(check(...history)).toBe(''),
  )
})

describe('checkWatches reports', () => {
  const cases: readonly (readonly [string, RegExp, WatchEvent[]])[] = [
    [
      'a missing change between two others',
      /missed k at 2/,
      [
        ...three,
        watch(
          [
            ['a', 1],
            ['c', 3],
          ],
          { end: 'left' },
        ),
      ],
    ],
    [
      'a missing last change',
      /missed k at 3/,
      [
        ...three,
        watch([
          ['a', 1],
          ['b', 2],
        ]),
      ],
    ],
    [
      'a missing first change after the start',
      /missed k at 1/,
      [
        ...three,
        watch([
          ['b', 2],
          ['c', 3],
        ]),
      ],
    ],
    [
      'a missing change that another watch showed',
      /missed k at 2/,
      [
        watch(
          [
            ['a', 1],
            ['c', 3],
          ],
          { end: 'left' },
        ),
        watch([['b', 2]]),
        write('a', 1),
        write('b', undefined, { outcome: 'unknown' }),
        write('c', 3),
      ],
    ],
    [
      'a repeated change',
      /showed k at 1 after 1/,
      [
        write('a', 1),
        watch([
          ['a', 1],
          ['a', 1],
        ]),
      ],
    ],
    [
      'changes out of order',
      /showed k at 1 after 2/,
      [
        ...three,
        watch(
          [
            ['b', 2],
            ['a', 1],
          ],
          { end: 'left' },
        ),
      ],
    ],
    [
      'two values at one revision',
      /both 'a' and 'b' at 1/,
      [
        write('a', 1),
        write('b', 2),
        watch([
          ['b', 1],
          ['b', 2],
        ]),
      ],
    ],
    [
      'a key outside of the range',
      /showed k, and watches 'l' to ''/,
      [write('a', 1), watch([['a', 1]], { range: { from: 'l', until: '' } })],
    ],
    ['a value that nobody set', /nobody set k to 'x'/, [watch([['x', 1]])]],
    [
      'a value of a write that failed',
      /although that write had failed/,
      [write('a', undefined, { outcome: 'failed' }), watch([['a', 1]])],
    ],
  ]
  test.each(cases)('after a simulation, the checker of watches reports %s', (_, broken, history) =>
    expect(check(...history)).toMatch(broken),
  )
})
