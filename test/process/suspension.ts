/** Suspends a server that a test has started, together with its child processes. */

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { type OsProcess, until } from './os-process.ts'

/** Resolves when all have stopped. A process group would not do: each process of PostgreSQL leads its own. */
export async function suspend(server: OsProcess): Promise<void> {
  // Stop the parent first, so that it starts no more children and none of their ids becomes free.
  server.kill('SIGSTOP')
  await until(async () => (await familyOf(server)).some(({ pid, isStopped }) => pid === server.pid && isStopped))
  await until(async () => {
    const running = (await familyOf(server)).filter(({ isStopped }) => !isStopped)
    for (const { pid } of running) process.kill(pid, 'SIGSTOP')
    return running.length === 0
  })
}

export async function resume(server: OsProcess): Promise<void> {
  for (const { pid } of await familyOf(server)) if (pid !== server.pid) process.kill(pid, 'SIGCONT')
  server.kill('SIGCONT')
}

/** The server and its children. */
async function familyOf(server: OsProcess): Promise<{ readonly pid: number; readonly isStopped: boolean }[]> {
  if (!server.isRunning) throw new Error(`the server has ended: ${server.stderr.slice(-2000)}`)
  const { stdout } = await promisify(execFile)('ps', ['-A', '-o', 'pid=', '-o', 'ppid=', '-o', 'stat='])
  return stdout
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((words) => words.slice(0, 2).includes(`${server.pid}`))
    .map(([pid, , state = '']) => ({ pid: Number(pid), isStopped: /^[TZ]/.test(state) }))
}
