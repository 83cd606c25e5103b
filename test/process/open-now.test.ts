import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'

const ENTRY = JSON.stringify(fileURLToPath(new URL('../../bundle/index.cjs', import.meta.url)))
/** Calls `use` with the address of a server that closes each connection. */
const MUTE = `(use) => {
  const server = require('node:net').createServer((socket) => socket.destroy()).unref()
  server.listen(0, '127.0.0.1', () => use('127.0.0.1:' + server.address().port, server))
}`

/** Runs a CommonJS program, which must end by itself. */
function run(program: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-open-now-'))
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
  const code = `const { defineMap, defineQueue, openNow } = require(${ENTRY}); const mute = ${MUTE}; ${program}`
  return spawnSync(process.execPath, ['-e', code], { cwd, encoding: 'utf8', timeout: 30_000 })
}

test('a node and its client take calls before they have opened, and keep their order', () => {
  const ended = run(`mute((address, server) => server.close(() => {
    const client = openNow({ connect: [address], waitForCluster: 25000 })
    const node = openNow({ listen: address, dataDir: 'data' })
    const jobs = defineQueue('jobs')
    const seen = []
    node.queue(jobs).work(({ value }, { result }) => result(seen.push(value)))
    const sent = [1, 2, 3].map((value) => client.queue(jobs).request(value, { key: 'a', timeout: 25000 }))
    Promise.all(sent).then(() => client.close()).then(() => node.close()).then(() => console.log(seen.join()))
  }))`)
  expect(ended).toMatchObject({ status: 0, stdout: '1,2,3\n' })
})

test("the guide's module answers a request that is made while it loads", () => {
  const guide = readFileSync(new URL('../../docs/guide/start/frameworks.md', import.meta.url), 'utf8')
  const sample = /\/\/ emails\.cjs.*?(?=```)/s.exec(guide)?.[0].replace("'troupe'", ENTRY)
  const ended = run(`{ ${sample}; emails.request({ to: 'ann' }).then(console.log).then(() => troupe.close()) }`)
  expect(ended).toMatchObject({ status: 0, stdout: 'sent to ann\n' })
})

test('a failed opening that nobody handles ends the process with its error', () => {
  const ended = run(`mute((listen) => openNow({ listen }).queue(defineQueue('jobs')).work(() => {}))`)
  expect(ended).toMatchObject({ status: 1, stderr: expect.stringContaining('ADDRESS_IN_USE') })
})

test('after a failed opening that is handled, the process ends by itself', () => {
  const ended = run(`mute((listen) => openNow({ listen }).opened.catch(({ code }) => console.log(code)))`)
  expect(ended).toMatchObject({ status: 0, stdout: 'ADDRESS_IN_USE\n' })
})

test('drain during the opening lets the first message of a queue arrive', () => {
  const ended = run(`const troupe = openNow({ dataDir: 'data' })
    troupe.queue(defineQueue('jobs')).send(1, { timeout: 25000 }).then(() => console.log('sent'))
    troupe.drain({ timeout: 25000 })`)
  expect(ended).toMatchObject({ status: 0, stdout: 'sent\n' })
})

test('close at any time of the opening leaves nothing running', () => {
  const ended = run(`mute(async (address) => {
    for (const options of [{ dataDir: 'data' }, { connect: [address], waitForCluster: Infinity }])
      for (const delay of [0, 1, 100]) {
        const troupe = openNow(options)
        troupe.queue(defineQueue('jobs')).work(() => {})
        if (delay > 0) await new Promise((resolve) => setTimeout(resolve, delay))
        await troupe.close()
      }
    console.log('closed')
  })`)
  expect(ended).toMatchObject({ status: 0, stdout: 'closed\n', stderr: '' })
})
