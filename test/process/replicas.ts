/** Helps tests whose programs have nodes of their own. */

import { existsSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import type { OpenOptions } from '../../src/api/runtime/options.ts'
import { endAll, freePorts } from './os-process.ts'

const MEMORY_GROUPS = '/sys/fs/cgroup/memory'

/** Returns the options of the nodes of one cluster. The end of the test ends all processes, and deletes their data. */
export async function replicaOptions(count: number): Promise<OpenOptions[]> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-replicas-'))
  onTestFinished(async () => {
    await endAll()
    rmSync(directory, { recursive: true, force: true })
  })
  const addresses = (await freePorts(count)).map((port) => `127.0.0.1:${port}`)
  return addresses.map((listen, at) => ({ dataDir: join(directory, `${at}`), listen, join: addresses }))
}

/** Returns the words that run a command in a new cgroup with this much memory. That needs Linux and root. */
export function inCgroup(bytes: number): string[] {
  // In version 2 of cgroups, a group with processes cannot limit its children.
  if (!existsSync(MEMORY_GROUPS)) return ['systemd-run', '--scope', '--quiet', `-pMemoryMax=${bytes}`]
  const [, own = ''] = /:memory:(.*)/.exec(readFileSync('/proc/self/cgroup', 'utf8')) ?? []
  const group = mkdtempSync(join(MEMORY_GROUPS, own, 'troupe-'))
  onTestFinished(async () => {
    await endAll()
    rmdirSync(group)
  })
  writeFileSync(join(group, 'memory.limit_in_bytes'), `${bytes}`)
  return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(group, 'cgroup.procs')]
}
