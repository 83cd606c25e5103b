import { expect, test } from 'vitest'
import { Spread } from '../../../../src/contract/convention/spread.ts'

function spreadWithTurns(): { readonly spread: Spread; readonly endTurn: () => void } {
  const deferred: (() => void)[] = []
  const scheduler = {
    defer: (task: () => void) => void deferred.push(task),
    at: () => ({ cancel: () => {} }),
  }
  return {
    spread: new Spread(scheduler),
    endTurn: () => {
      for (const task of deferred.splice(0)) task()
    },
  }
}

test('items without a key that are sent in one turn of the event loop go to one shard or partition, and those of the next turn to another', () => {
  const { spread, endTurn } = spreadWithTurns()
  const turns = Array.from({ length: 4 }, () => {
    const places = [spread.among(3), spread.among(3)]
    endTurn()
    return places
  })
  expect(turns).toEqual([
    [1, 1],
    [2, 2],
    [0, 0],
    [1, 1],
  ])
})

test('if each turn of the event loop sends one item without a key, several of them in a row go to the same shard or partition', () => {
  const { spread, endTurn } = spreadWithTurns()
  const turns = Array.from({ length: 8 }, () => {
    const place = spread.among(3, 3)
    endTurn()
    return place
  })
  expect(turns).toEqual([1, 1, 1, 2, 2, 2, 0, 0])
})

test('after a turn of the event loop with several items without a key, the next turn uses another shard or partition', () => {
  const { spread, endTurn } = spreadWithTurns()
  const places = [spread.among(3, 64), spread.among(3, 64)]
  endTurn()
  places.push(spread.among(3, 64))
  expect(places).toEqual([1, 1, 2])
})

test('if one turn of the event loop sends very many items without a key, they are spread evenly over all shards or partitions', () => {
  const { spread, endTurn } = spreadWithTurns()
  const counts = new Map<number, number>()
  for (let sent = 0; sent < 1024; sent++) {
    const place = spread.among(4)
    counts.set(place, (counts.get(place) ?? 0) + 1)
  }
  endTurn()
  expect([...counts.values()]).toEqual([256, 256, 256, 256])
})
