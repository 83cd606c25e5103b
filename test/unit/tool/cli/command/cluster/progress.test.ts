/** The bars of the commands that save, load and move the data of a cluster. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeEach, expect, test, vi } from 'vitest'
import { TroupeError } from '../../../../../../src/base/error.ts'
import { type BackupBlock, FORMAT } from '../../../../../../src/native/client/backup/format.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const HEADER = { format: FORMAT, backup: 1, cluster: 'c', savedAt: '', shards: 2, level: 1 }
const folder = mkdtempSync(join(tmpdir(), 'troupe-progress-'))
const file = join(folder, 'monday')
afterAll(() => rmSync(folder, { recursive: true }))
beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'] }))
afterEach(() => void vi.useRealTimers())

function passSecond(): void {
  vi.setSystemTime(Date.now() + 1000)
}

/** A terminal that draws bars. Its cluster takes a second for each block of a backup. */
function backingUp(): FakeTerminal {
  const bytes = new Uint8Array(1000)
  const blocks: readonly BackupBlock[] = [
    { type: 'header', ...HEADER },
    { type: 'part', shard: 1, part: 0, frames: bytes },
    { type: 'entries', part: 0, entries: bytes },
    { type: 'ending', parts: [0, 1] },
  ]
  const backups = {
    async *blocks() {
      for (const block of blocks) {
        passSecond()
        yield block
      }
    },
    async restore(_: unknown, { onProgress }: { onProgress: (bytes: number) => void }) {
      for (const done of [100, 200, 300]) {
        passSecond()
        onProgress(done)
      }
      return { header: HEADER, bytes: 1000, without: [], lost: [], isRepeated: false }
    },
  }
  const openBackups = async () => ({ backups, close: async () => {} })
  return Object.assign(new FakeTerminal(), { drawsProgress: true, openBackups })
}

test('a backup shows a bar for its shards, and only its size for the maps outside of them', async () => {
  const terminal = backingUp()
  expect(await terminal.run(['backup', file])).toBe(0)
  expect(terminal.progress.slice(0, 3).map((line) => line.replace(/[\d.]+ k?B/, 'SIZE'))).toEqual([
    '[--------------------]   0%  SIZE saved, shard 1 of 2',
    '[##########----------]  50%  SIZE saved, shard 2 of 2',
    'SIZE saved',
  ])
})

test('`troupe backup --without` reports a node that is no member, and needs no list of members', async () => {
  const terminal = backingUp()
  const members = [{ node: 'north', address: '', state: 'up', generation: 1 } as const]
  terminal.replaced.status = async () => ({ ...(await terminal.troupe.cluster.status()), members })
  expect([await terminal.run(['backup', file, '--without', 'north']), terminal.errors]).toEqual([0, []])
  expect(await terminal.run(['backup', file, '--without', 'north,nort'])).toBe(0)
  expect(terminal.errors).toEqual(["troupe: the cluster has no member 'nort'; did you mean 'north'?"])
  terminal.replaced.status = () => Promise.reject(new TroupeError('TIMEOUT', 'no answer'))
  expect([await terminal.run(['backup', file, '--without', 'north']), terminal.errors]).toEqual([0, []])
})

test('a restoration shows the part of the file that it has loaded, and after two seconds the time that is left', async () => {
  const terminal = backingUp()
  writeFileSync(file, new Uint8Array(800))
  expect(await terminal.run(['restore', file])).toBe(0)
  expect(terminal.progress).toEqual([
    '[##------------------]  12%  100 B of 800 B restored',
    '[#####---------------]  25%  200 B of 800 B restored',
    '[#######-------------]  37%  300 B of 800 B restored, 5 s left',
  ])
})

test('a restoration shows the part of the file that it has checked', async () => {
  const terminal = backingUp()
  writeFileSync(file, new Uint8Array(800))
  await terminal.run(['restore', file, '--dry-run'])
  expect(terminal.progress).toEqual(['[####################] 100%  800 B of 800 B checked'])
})

test('`troupe leave` counts the moves that have left the plan, and says when they are paused', async () => {
  const terminal = Object.assign(new FakeTerminal(), { drawsProgress: true })
  const move = (shard: number) => ({ kind: 'replicas', shard, group: shard + 1, from: ['n1'], to: ['n4'] }) as const
  const plans = [
    { isPaused: false, moves: [move(0), move(1)], bytes: 500, finished: [] },
    { isPaused: true, moves: [move(1)], finished: [] },
  ]
  const shown = new Promise<void>((resolve) => {
    terminal.printProgress = (line) => {
      if (terminal.progress.push(line) === 2) resolve()
    }
  })
  terminal.replaced = {
    removeNode: () => shown,
    moves: async () => {
      passSecond()
      return plans.shift() ?? Promise.reject(new Error('no further plan'))
    },
  }
  expect(await terminal.run('leave n1')).toBe(0)
  expect(terminal.progress).toEqual([
    '[--------------------]   0%  0 of 2 moves, at most 500 B to go',
    "[##########----------]  50%  1 of 2 moves, paused until 'troupe plan --resume'",
  ])
})
