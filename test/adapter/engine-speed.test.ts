import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { endAll, OsProcess, root } from '../process/os-process.ts'
import { ENGINES } from './engines.ts'

/** The engines to measure, and for how long: `npm run bench -- --engines NAME,… --seconds S --rounds N` sets them. */
const CHOSEN = process.env.ENGINES?.split(',') ?? ['postgres', 'rabbitmq', 'kafka', 'redis', 'sqs', 'nats']
const { ENGINE_SECONDS = '2', ENGINE_ROUNDS = '5' } = process.env
const CLIENT = join(root, 'bench/adapter/client.mjs')

afterAll(endAll)

describe('the speed of drivers beside the bare clients of their engines', () => {
  for (const name of CHOSEN) {
    const engine = ENGINES[name]
    test.skipIf(engine?.version === undefined)(
      `the benchmark for ${name} measures each workload with Troupe's driver and with the engine's own client`,
      async () => {
        const server = await engine?.start()
        const words = [CLIENT, name, server?.address ?? '', ENGINE_SECONDS, ENGINE_ROUNDS]
        const { code, stdout, stderr } = await new OsProcess(process.execPath, words).ended
        await server?.end()
        console.log(stdout + stderr)
        expect(code).toBe(0)
        expect(stdout).toContain('"ratio"')
      },
    )
  }
})
