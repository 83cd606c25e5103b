import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { Registers } from '../../../../../../src/native/engine/protocol/paxos/acceptor.ts'
import { type KeyPage, Listings } from '../../../../../../src/native/engine/protocol/paxos/listing.ts'
import type { PaxosMessage } from '../../../../../../src/native/engine/protocol/paxos/message.ts'
import { Store } from './scene.ts'

const ALL = { from: '', until: '', deadline: 1000 }

/** Lists registers, of which each acceptor names some. Returns each page once its answers have arrived. */
function listing(
  limit: number,
  from = '',
): {
  readonly answer: (life: number, ...keys: string[]) => KeyPage | string | undefined
} {
  const sent: PaxosMessage[] = []
  const present = [1, 2, 3].map((life) => ({ node: `n${life}` as NodeId, life }))
  const listings = new Listings({
    proposer: 1,
    random: new SeededRandom(1),
    registers: new Registers(new Store()),
    acceptors: { epoch: 1, present, next: [], floor: 0 },
    nextId: () => 7,
    send: (_, message) => void sent.push(message),
  })
  let page: KeyPage | string | undefined
  const done = (outcome: KeyPage | string): void => {
    page = outcome
  }
  listings.submit({ ...ALL, from, limit, done }, 0)
  expect(sent).toHaveLength(3)
  return {
    answer: (life, ...keys) => {
      listings.receive({ type: 'listed', id: 7, life, keys })
      return page
    },
  }
}

test('a list of Paxos registers has all registers that a majority of the acceptors knows', () => {
  const { answer } = listing(10)
  expect(answer(1, 'a', 'c')).toBeUndefined()
  expect(answer(1, 'a', 'c')).toBeUndefined()
  expect(answer(3, 'b', 'c')).toEqual({ keys: ['a', 'b', 'c'], next: undefined })
})

test('a page of a list of Paxos registers ends where the first acceptor has reached its limit', () => {
  const { answer } = listing(2)
  answer(1, 'a', 'b')
  // The first acceptor may have the key `c`, too, so the next page begins after `b`.
  expect(answer(2, 'a', 'd')).toEqual({ keys: ['a', 'b'], next: 'b\0' })
})
