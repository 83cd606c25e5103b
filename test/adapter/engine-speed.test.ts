import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { optionOf, sizeOf } from '../campaign.ts'
import { endAll, OsProcess, root } from '../process/os-process.ts'
import { ENGINES } from './engines.ts'

const CHOSEN = optionOf('engine')?.split(',') ?? ['postgres', 'rabbitmq', 'kafka', 'redis', 'sqs', 'nats']
const SECONDS = optionOf('seconds') ?? '2'
const ROUNDS = sizeOf('engine-speed', 5)
const CLIENT = join(root, 'bench/adapter/client.mjs')

afterAll(endAll)

describe('the speed of drivers beside the bare clients of their engines', () => {
  for (const name of CHOSEN) {
    const engine = ENGINES[name]
    test.skipIf(engine?.version === undefined)(
      `the benchmark for ${name} measures each workload with Troupe's driver and with the engine's own client`,
      async () => {
        const server = await engine?.start()
        const words = [CLIENT, name, server?.address ?? '', SECONDS, String(ROUNDS)]
        const { code, stdout, stderr } = await new OsProcess(process.execPath, words).ended
        await server?.end()
        console.log(stdout + stderr)
        expect(code).toBe(0)
        expect(stdout).toContain('"ratio"')
      },
    )
  }
})
