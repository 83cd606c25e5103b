import { expect, test, vi } from 'vitest'
import { SeededRandom } from '../../../src/base/random.ts'
import { Deadlines, type Expiring } from '../../../src/call/deadlines.ts'
import { VirtualTime } from '../native/client/world.ts'

interface Named extends Expiring {
  readonly name: string
}

function item(name: string): Named {
  return { name, deadline: 0, deadlineList: undefined, earlier: undefined, later: undefined }
}

function setUp(isExact = false) {
  const time = new VirtualTime()
  const expired: string[] = []
  const note = ({ name }: Named): void => void expired.push(`${name} at ${time.now()}`)
  return { time, expired, deadlines: new Deadlines({ clock: time, scheduler: time }, note, { isExact }) }
}

test('items expire at their deadlines, unless they were removed or have no limit', async () => {
  const { time, expired, deadlines } = setUp()
  const [removed, endless] = [item('removed'), item('endless')]
  deadlines.add(endless, Number.POSITIVE_INFINITY)
  deadlines.add(removed, 100)
  deadlines.add(item('short'), 9.5)
  await time.advance(5)
  deadlines.add(item('long'), 100)
  expect([deadlines.remove(removed), deadlines.remove(removed)]).toEqual([true, false])
  expect(deadlines.items(2)).toHaveLength(2)
  await time.advance(1000)
  expect(expired).toEqual(['short at 10', 'long at 105'])
  expect([deadlines.size, deadlines.items()]).toEqual([1, [endless]])
})

test('calls with one timeout share one timer', () => {
  const { time, deadlines } = setUp()
  const at = vi.spyOn(time, 'at')
  for (let count = 0; count < 100; count++) {
    const call = item('call')
    deadlines.add(call, 100)
    deadlines.remove(call)
  }
  expect(at).toHaveBeenCalledTimes(1)
})

test.each([
  [false, 'a at 500'],
  [true, 'a at 300'],
])('after a blocked event loop, an item gets the lost time again unless it is exact (%s)', async (isExact, end) => {
  const { time, expired, deadlines } = setUp(isExact)
  deadlines.add(item('a'), 100)
  time.sleep(300)
  await time.advance(1000)
  expect(expired).toEqual([end])
})

test('stop cancels the timer, and the next item sets it again', async () => {
  const { time, expired, deadlines } = setUp(true)
  deadlines.add(item('a'), 10)
  deadlines.stop()
  await time.advance(20)
  expect(expired).toEqual([])
  deadlines.add(item('b'), 10)
  await time.advance(20)
  expect(expired).toEqual(['a at 20', 'b at 30'])
})

test('items with many timeouts, earlier starts and renewals each expire once, on time', async () => {
  const { time, expired, deadlines } = setUp()
  const random = new SeededRandom(1)
  const draw = (limit: number): number => Math.floor(random.next() * limit)
  const items = Array.from({ length: 60 }, (_, index) => item(`${index}`))
  const due = new Map<Named, number>()
  for (let now = 0; now < 500; now++) {
    for (const each of items.filter(() => draw(20) === 0)) {
      const [timeout, from] = [10 + draw(40), now - draw(9)]
      expect(each.deadlineList !== undefined).toBe(due.delete(each))
      if (draw(4) === 0) {
        deadlines.remove(each)
        continue
      }
      deadlines.add(each, timeout, from)
      due.set(each, from + timeout)
    }
    await time.advance(1)
    const late = items.filter((each) => due.get(each) === now + 1 && due.delete(each))
    expect(expired.splice(0).sort()).toEqual(late.map(({ name }) => `${name} at ${now + 1}`).sort())
    expect(deadlines.size).toBe(due.size)
  }
})
