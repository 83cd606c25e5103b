import { join } from 'node:path'
import { expect, test } from 'vitest'
import { sizeOf } from '../campaign.ts'
import { OsProcess, root } from './os-process.ts'
import { replicaOptions } from './replicas.ts'

const CALLS = sizeOf('level-memory', 1_000_000)
const LONGEST_MS = 10 * CALLS
const SIZES = ['resident', 'heap', 'buffers'] as const

type Sample = Readonly<Record<(typeof SIZES)[number], number>>

test.for([
  ['one node', 1],
  ['three nodes', 3],
] as const)(
  `%s: in the last third of ${CALLS} mixed calls, no process needs 10 % more memory than in the second third`,
  {
    timeout: LONGEST_MS,
  },
  async ([, count]) => {
    const replicas = (await replicaOptions(count)).map((options) => {
      // In one thread, one measurement covers both the program and the engine.
      const given = JSON.stringify({ ...options, durability: 'os', engine: 'inline' })
      const program = [join(root, 'test/process/mixed-node.mjs'), given, `${Math.ceil(CALLS / count)}`]
      return new OsProcess(process.execPath, ['--expose-gc', ...program])
    })
    await Promise.all(replicas.map((replica) => replica.says('done', LONGEST_MS)))
    for (const { stdout } of replicas) {
      console.log(stdout)
      const samples = stdout.match(/^\{.*/gm)?.map((line) => JSON.parse(line) as Sample) ?? []
      expect(samples).toHaveLength(30)
      for (const size of SIZES) {
        // Logs grow and shrink, so a level is the highest of ten samples.
        const level = (from: number): number =>
          Math.max(...samples.slice(from, from + 10).map((sample) => sample[size]))
        expect.soft(level(20), size).toBeLessThan(1.1 * level(10))
      }
    }
  },
)
