/** A call that removes or moves by a selection refuses a field that is undefined. */

import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { Stage } from '../../workflow/stage.ts'
import { openWorld } from '../world.ts'

const FIELDS = ['key', 'reason', 'error', 'headers', 'diedAfter', 'diedBefore', 'filter', 'after', 'limit', 'dryRun']
const refusal = (name: string) => ({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(`\`${name}\``) })

test('`purge` and `redrive` refuse each undefined field and an empty `error`, and change nothing', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(defineQueue('reports'))
  await queue.send(1, { key: 'ann', ttl: 1 })
  await queue.send(2, { key: 'bob' })
  await pass(10)
  for (const name of FIELDS)
    for (const what of ['waiting', 'dead', 'all'] as const)
      await expect(queue.purge(what, { [name]: undefined })).rejects.toMatchObject(refusal(name))
  for (const name of [...FIELDS, 'ids', 'to'])
    await expect(queue.redrive({ [name]: undefined })).rejects.toMatchObject(refusal(name))
  await expect(queue.purge('dead', { error: '' })).rejects.toMatchObject(refusal('error'))
  await expect(queue.purge(undefined)).rejects.toMatchObject(refusal('what'))
  expect(await queue.stats()).toMatchObject({ waiting: 1, dead: 1 })
  expect(await queue.purge('dead', { signal: undefined, onProgress: undefined } as object)).toBe(1)
  expect(await queue.purge()).toBe(1)
})

test.each(['cancel', 'kill', 'resume', 'delete'] as const)(
  '`workflows.%s` refuses each undefined field',
  async (action) => {
    const stage = new Stage()
    const { workflows } = stage.open()
    for (const name of ['workflow', 'state', 'from', 'until']) {
      const call = workflows[action]({ labels: { customer: 'ann' }, [name]: undefined })
      await expect(stage.world.until<unknown>(call)).rejects.toMatchObject(refusal(name))
    }
  },
)
