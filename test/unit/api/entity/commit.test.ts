import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { type EntityWorld, openWorld, replacing } from './world.ts'

const news = defineQueue<number>('news')
const counter = defineEntity('counter', {
  state: () => ({ n: 0 }),
  handlers: { add: (self) => self.emit(news, ++self.state.n) },
  queries: { get: (self) => self.state.n },
})

/** A driver that commits at once, and then calls `answer` before it answers. */
function answering(answer: (world: EntityWorld) => Promise<void>): EntityWorld {
  const world: EntityWorld = openWorld(({ transactions }) => {
    if (transactions === undefined) throw new Error('the memory driver has transactions')
    const commit: typeof transactions.commit = async (...given) => {
      const written = await transactions.commit(...given)
      await answer(world)
      return written
    }
    const outcome = () => Promise.reject(new TroupeError('CLOSED', 'the driver is closed'))
    return { outcome, transactions: replacing(transactions, { commit }) }
  })
  return world
}

test('the receiver of a message that an entity has emitted sees the state that was committed with it', async () => {
  const { open, until, pass } = answering(({ sleep }) => sleep(100))
  const troupe = open(counter)
  const one = troupe.entity(counter, 'a')
  const seen: number[][] = []
  troupe.queue(news).work(async ({ value }) => void seen.push([value, await one.get()]))
  await until(one.add())
  await pass(1000)
  expect(seen).toEqual([[1, 1]])
})

test('if the outcome of a commit cannot be looked up, the caller gets OUTCOME_UNKNOWN', async () => {
  const lost = new TroupeError('OUTCOME_UNKNOWN', 'no answer', { details: { operationId: '1' } })
  const { open, until } = answering(() => Promise.reject(lost))
  await expect(until(open(counter).entity(counter, 'a').add())).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
})
