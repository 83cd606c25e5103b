/** Workflows for the tests of the tools. */

import { defineQuery, defineUpdate, defineWorkflow, fixedDelay } from '../../../src/entry/index.ts'

/** Charges at the second attempt, waits for a signal, and returns its input and the signal's value. */
export const order = defineWorkflow(
  'order',
  async (run, input: unknown) => {
    await run.step('reserve', () => 'shelf 4', { undo: () => undefined })
    await run.step('charge', ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('card declined')) : 7n), {
      retry: fixedDelay(0),
    })
    run.progress('charged')
    return { input, confirmed: await run.signal('confirmed') }
  },
  { signals: { confirmed: true } },
)

/** The same workflow after a deploy that no earlier history fits. */
export const changedOrder = defineWorkflow('order', (run) => run.step('pack', () => undefined))

/** Writes to its stream in two attempts, and answers requests until its balance is 0. */
export const voucher = defineWorkflow('voucher', async (run) => {
  let balance = 5
  run.handle(defineQuery<number>('covers'), (cents) => cents <= balance)
  run.handle(defineUpdate('break'), () => Promise.reject(new Error('broken')))
  run.handle(defineUpdate('hang'), () => run.sleep(86_400_000))
  run.handle(defineUpdate<number, number>('withdraw'), (cents) => (balance -= cents), {
    validate: (cents) => {
      if (cents > balance) throw new RangeError('too much')
      return cents > 0
    },
  })
  await run.step(
    'print',
    ({ write, attempt }) => {
      write(BigInt(attempt))
      if (attempt === 1) throw new Error('no paper')
    },
    { retry: fixedDelay(0) },
  )
  await run.until(() => false, { timeout: 1 })
  await run.until(() => balance === 0)
  await run.step('thank', ({ write }) => write('thank\nyou'))
})

/** Has a step that loses a race. */
export const auction = defineWorkflow('auction', (run) =>
  run.race({ bid: run.step('bid', () => new Promise(() => {})), closed: run.sleep(10) }),
)

/** Runs a child, and returns its result. */
export const bundle = defineWorkflow('bundle', (run, input: unknown) => run.child(order, input, { id: `of ${run.id}` }))

/** Fails, and gets stuck in its undo step while `isBroken` says so. */
export function refunding(isBroken: () => boolean) {
  return defineWorkflow('refund', async (run) => {
    const undo = (): void => {
      if (isBroken()) throw new Error('the bank is closed')
    }
    await run.step('pay', () => undefined, { undo, retry: fixedDelay(0) })
    throw Object.assign(new Error('out of stock'), { code: 'SOLD_OUT' })
  })
}
