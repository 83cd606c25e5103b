/** No program executes a workflow, so a caller stores its command itself. The answer to that commit is lost. */

import { beforeEach, expect, test } from 'vitest'
import { PostedCommands } from '../../../../src/api/workflow/call/posted.ts'
import { defineMap, defineWorkflow, type Troupe, TroupeError, type WorkflowRun } from '../../../../src/entry/index.ts'
import { DENIED_REPEAT, denied, lost, Stage, writes } from './stage.ts'

const workflow = defineWorkflow('w', async (run: WorkflowRun) => {
  await run.step('pay', () => 1)
  return run.signal('end')
})

let stage: Stage
let client: Troupe
beforeEach(async () => {
  stage = new Stage()
  const owner = stage.open(workflow)
  await stage.start(owner, workflow)
  await stage.tell(owner.close())
  client = stage.open()
  await stage.world.pass(100)
})

const CALLS = {
  start: (signal: AbortSignal) => client.workflow(workflow).start(undefined, { id: 'b', signal }),
  signal: (signal: AbortSignal) => client.workflow(workflow).run('a').signal('end', 1, { signal }),
  fork: (signal: AbortSignal) => client.workflow(workflow).run('a').fork({ id: 'b', from: 'pay', signal }),
}
const CASES = (['start', 'signal', 'fork'] as const).flatMap((type) => ['abort', 'close'].map((end) => ({ type, end })))

test.each(CASES)('the outcome of a $type stays unknown after an early $end', async ({ type, end }) => {
  const abort = new AbortController()
  const close = () => {
    // A real connection refuses reads after its close.
    stage.beforeRead = () => Promise.reject(new TroupeError('CLOSED', 'closed'))
    return client.close()
  }
  stage.afterCommit(type === 'signal' ? 'a' : 'b', () => {
    void stage.world.sleep(5).then(() => (end === 'abort' ? abort.abort() : close()))
    return Promise.reject(lost())
  })
  await expect(stage.tell<unknown>(CALLS[type](abort.signal))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
})

test.each(['start', 'signal', 'fork'] as const)('the outcome of a %s stays unknown after a denial', async (type) => {
  stage.afterCommit(type === 'signal' ? 'a' : 'b', () => {
    stage.beforeRead = denied
    return Promise.reject(lost())
  })
  const called = CALLS[type](new AbortController().signal)
  await expect(stage.tell<unknown>(called)).rejects.toMatchObject(DENIED_REPEAT)
})

test('a denial in the search for a posted run hides no doubt', async () => {
  const driver = { messages: { find: denied } }
  const posted = new PostedCommands({ store: { workflow: 'w', parts: { driver } } } as never)
  const gone = new TroupeError('NOT_FOUND', '', { outcome: 'unknown' })
  await expect(posted.reach('a', {}, () => Promise.reject(gone))).rejects.toMatchObject(DENIED_REPEAT)
})

test('a stored signal has not failed if its repeat finds no run', async () => {
  const run = client.workflow(workflow).run('a')
  stage.afterCommit('a', async () => {
    await run.kill()
    await run.delete()
    throw lost()
  })
  await expect(stage.tell(run.signal('end'))).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'unknown' })
})

test('a stored signal has not failed if its run is deleted while the caller reads it', async () => {
  const run = client.workflow(workflow).run('a')
  // This fills a page of the history.
  for (let count = 0; count < 4; count++) await stage.tell(run.signal('other', 'x'.repeat(30_000)))
  stage.afterCommit('a', () => {
    stage.beforeRead = (map) => {
      if (!map.includes('/page')) return
      stage.beforeRead = () => undefined
      return run.kill().then(async () => {
        await run.delete()
      })
    }
    return Promise.reject(lost())
  })
  await expect(stage.tell(run.signal('end'))).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'unknown' })
})

test.each(['search', 'repeat'])('an outage in the %s for a posted run hides no doubt', async (at) => {
  const [gone, down] = [new TroupeError('NOT_FOUND', '', { outcome: 'unknown' }), new TroupeError('UNREACHABLE', '')]
  const find = () => (at === 'search' ? Promise.reject(down) : Promise.resolve())
  const posted = new PostedCommands({ store: { workflow: 'w', parts: { driver: { messages: { find } } } } } as never)
  const errors = [gone, down]
  await expect(posted.reach('a', {}, () => Promise.reject(errors.shift()))).rejects.toBe(gone)
})

test.each([new TroupeError('CONFLICT', 'finished'), new TroupeError('VALIDATION', 'refused'), lost()])(
  'a doubt hides no answer of a posted run that has begun since: %s',
  async (answer) => {
    const posted = new PostedCommands({ store: { workflow: 'w', parts: { driver: { messages: {} } } } } as never)
    const errors = [new TroupeError('NOT_FOUND', '', { outcome: 'unknown' }), answer]
    await expect(posted.reach('a', {}, () => Promise.reject(errors.shift()))).rejects.toBe(answer)
  },
)

test('a signal for a run that has never existed has failed', async () => {
  const sent = client.workflow(workflow).run('b').signal('end')
  await expect(stage.tell(sent)).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'failed' })
})

test.each(['start', 'signal', 'fork'] as const)('a %s has failed if its first commit is denied', async (type) => {
  stage.around = denied
  const called = CALLS[type](new AbortController().signal)
  await expect(stage.tell<unknown>(called)).rejects.toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'failed' })
})

test('a step names the denial of its effects, also after a lost answer', async () => {
  const secrets = defineMap<number>('secrets')
  const keep = defineWorkflow('keep', (run: WorkflowRun) =>
    run.step('write', (context) => context.set(secrets, 'k', 1), { maxAttempts: 1 }),
  )
  let commits = 0
  stage.around = (commit, effects) => {
    if (!writes(effects, 'k')) return commit()
    return commits++ === 0 ? Promise.reject(lost()) : denied()
  }
  await expect(stage.result(await stage.run(keep))).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  expect(commits).toBe(2)
})
