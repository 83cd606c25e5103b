/**
 * Sends the trace of a message to a real Jaeger and a real Zipkin, and compares what they show with the console.
 *
 *   npm run traces -- --jaeger PROGRAM
 *       PROGRAM is the file of Jaeger 2. `.ci/run` says how Zipkin is installed.
 */

import { spawnSync } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from './usage.mjs'

const { jaeger } = readOptions(import.meta.url, { jaeger: { type: 'string' } })
if (jaeger === undefined) {
  console.error('name the program of Jaeger: npm run traces -- --jaeger PROGRAM')
  process.exit(2)
}
const root = dirname(dirname(fileURLToPath(import.meta.url)))
const words = [join(root, 'scripts/test.mjs'), 'test/process/tracing-systems.test.ts', '-t', 'Jaeger']
const { status } = spawnSync(process.execPath, words, {
  cwd: root,
  env: { ...process.env, CAMPAIGN: '1', JAEGER: resolve(jaeger) },
  stdio: ['ignore', 'inherit', 'inherit'],
})
process.exitCode = status ?? 1
