/** The parts that the tests of stores share: programs on one memory driver, a faked clock, and servers. */

import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished, vi } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { open } from '../../../src/platform/open.ts'
import { gate } from './gate.ts'

/** Texts that no key of a map could be, and others that look like the keys that stand for them. */
export const ODD_KEYS: readonly string[] = [
  'x'.repeat(5000),
  `${'x'.repeat(5000)}y`,
  '€'.repeat(512),
  '\ud800',
  '\ud801',
  '\ufffd',
  '\0',
  '#',
  '|',
  '__proto__',
]

/** Opens two programs that share their data. Their time moves only in `pass`. */
export async function twoPrograms(): Promise<[Troupe, Troupe]> {
  vi.useFakeTimers({ toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'] })
  const driver = memoryDriver()
  const programs: [Troupe, Troupe] = [await open({ driver }), await open({ driver })]
  onTestFinished(async () => {
    await Promise.all(programs.map((program) => program.close()))
    vi.useRealTimers()
  })
  return programs
}

export async function pass(duration: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(duration)
}

/** Serves an application until the test ends, and returns its address. */
export async function serve(application: RequestListener): Promise<string> {
  const server = createServer(application).listen(0, '127.0.0.1')
  onTestFinished(() => {
    server.close().closeAllConnections()
  })
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Holds a request in its handler, while a test sends others. */
export class Stop {
  readonly reached = gate()
  readonly released = gate()

  wait(): Promise<void> {
    this.reached.open()
    return this.released.opened
  }
}
