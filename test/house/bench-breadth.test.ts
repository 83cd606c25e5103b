import { expect, test } from 'vitest'
import { Arrivals } from '../../bench/mode/breadth/load.mjs'
import { judge, tableOf } from '../../bench/mode/breadth/table.mjs'

function judged(name: string, ours: [number, number], plain: [number, number]) {
  return judge({ name, unit: 'call', size: [1000, 'keys'], beside: 'a script' }, { ours, plain })
}

test('the bench of breadth marks a row that is slow at either size, or grows faster than its plain program', () => {
  expect(judged('fine', [20, 30], [10, 15]).marks).toEqual([])
  expect(judged('slow at n', [30, 10], [10, 10]).marks).toEqual(['slow'])
  expect(judged('grows', [1, 2], [10, 5]).marks).toEqual(['grows'])
  expect(judged('grows with its work', [10, 100], [10, 90]).marks).toEqual([])
})

test('the table of breadth has the figures of each row, and names the worst rows and those that have failed', () => {
  const rows = [judged('a', [30, 30], [10, 10]), judged('b', [10, 100], [10, 10]), judged('c', [1, 1], [1, 1])]
  const lines = tableOf([...rows, { row: 'd', problem: 'no Redis' }]).split('\n')
  expect(lines[3]?.replace(/ +/g, ' ')).toBe(
    '| b | call | 1,000 keys | a script | 10 | 100 | 1 | 0.1 | 10 | 1 | slow, grows |',
  )
  expect(lines.slice(-2)).toEqual(['Worst first: b, a', 'Not measured: d'])
})

test('the bench of breadth fails if something arrives more often than it was sent', async () => {
  const arrivals = new Arrivals()
  await arrivals.of(7, () => arrivals.note(7))
  expect(() => arrivals.note(7)).toThrow('nobody waits for it')
})
