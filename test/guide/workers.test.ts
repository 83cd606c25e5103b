import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { writeProgram } from '../examples/program.ts'
import { endAll, freePorts, OsProcess } from '../process/os-process.ts'
import { blocks } from './blocks.ts'

test('the worker process of the guide on queues handles the job of the web process', async () => {
  const data = mkdtempSync(join(tmpdir(), 'troupe-workers-'))
  onTestFinished(async () => {
    await endAll()
    rmSync(data, { recursive: true, force: true })
  })
  const [port] = await freePorts(1)
  const [web, worker] = blocks('docs/guide/messages/queues.md', 'js').map((sample, at) => {
    const source = sample.replace(':7400', `:${port}`).replace("'./data'", JSON.stringify(data))
    return new OsProcess(process.execPath, [writeProgram(`page-queues-${at}`, source)])
  })
  await worker?.says('sending to')
  expect(await worker?.end('SIGTERM')).toMatchObject({ code: 0, stdout: 'sending to ann@example.org\n' })
  expect(await web?.end('SIGTERM')).toMatchObject({ code: 0 })
})
