import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { ROWS } from '../../bench/mode/breadth/rows.mjs'
import { hasRedis } from '../adapter/redis-server.ts'
import { endAll, OsProcess, root } from './os-process.ts'

afterEach(endAll)

/** Runs the bench to its end. `rows` are the lines that it printed, parsed as JSON. */
async function bench(words: readonly string[]) {
  const bench = new OsProcess(process.execPath, [join(root, 'bench/main.mjs'), ...words], { TROUPE_LOG_LEVEL: 'error' })
  const { code, stdout, stderr } = await bench.ended
  const lines = stdout === '' ? [] : stdout.trimEnd().split('\n')
  return { code, stderr, rows: lines.map((line) => JSON.parse(line)) }
}

test('the bench measures every workload of each system, and prints a row that compares them', async () => {
  const words = ['--json', '--system', 'troupe,floor', '--inflight', '4', '--seconds', '0.2']
  const { code, rows, stderr } = await bench(words)
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
  const number = expect.any(Number)
  const measured = (system: string, workload: string) => {
    return { system, workload, inflight: 4, opsPerSecond: number, p50Ms: number, p99Ms: number }
  }
  expect(rows).toEqual([
    measured('troupe', 'map.set'),
    measured('floor', 'map.set'),
    measured('troupe', 'map.get linearizable'),
    measured('troupe', 'queue.send'),
    measured('troupe', 'queue.receive+ack'),
    measured('troupe', 'queue.roundtrip'),
    measured('troupe', 'topic.publish'),
    measured('troupe', 'topic.consume'),
    measured('troupe', 'lock'),
    { ratio: 'troupe/floor', workload: 'map.set', inflight: 4, opsPerSecond: number, p50: number, p99: number },
  ])
  for (const { opsPerSecond } of rows) expect(opsPerSecond).toBeGreaterThan(0)
})

test('the embedded bench compares a node in the process with what the disk can do', async () => {
  const words = ['--json', '--embedded', '--inflight', '8', '--seconds', '0.2']
  const { code, rows } = await bench(words)
  expect(code).toBe(0)
  expect(rows.map(({ system, ratio, workload }) => `${system ?? ratio} ${workload}`)).toEqual([
    'embedded queue.send',
    'inline queue.send',
    'disk queue.send',
    'append queue.send',
    'embedded queue.sendAll',
    'inline queue.sendAll',
    'disk queue.sendAll',
    'append queue.sendAll',
    'embedded/inline queue.send',
    'embedded/disk queue.send',
    'embedded/append queue.send',
    'embedded/inline queue.sendAll',
    'embedded/disk queue.sendAll',
    'embedded/append queue.sendAll',
  ])
})

test('the bench measures workflows on one node and on three, and prints no ratio without a peer', async () => {
  const words = ['--json', '--workflows', '--system', 'one-node,three-nodes', '--inflight', '4', '--seconds', '0.2']
  const { code, rows, stderr } = await bench([...words, '--rounds', '1'])
  if (code !== 0) throw new Error(`the bench has failed: ${stderr}`)
  expect(rows).toMatchObject(
    ['one-node', 'three-nodes'].map((system) => ({ system, workload: 'workflow', inflight: 4 })),
  )
})

test('the bench of waiting messages prints a row for each node', async () => {
  const words = ['--json', '--waiting', '2000']
  const { code, rows } = await bench(words)
  expect(code).toBe(0)
  expect(rows.map(({ node, waiting }) => [node, waiting])).toEqual([
    ['n1', 2000],
    ['n2', 2000],
    ['n3', 2000],
  ])
})

test('the bench compares this version with another checkout', async () => {
  const words = [
    '--json',
    '--against',
    root,
    '--rounds',
    '2',
    '--workload',
    'map.set',
    '--inflight',
    '4',
    '--seconds',
    '0.2',
  ]
  const { code, rows } = await bench(words)
  expect(code).toBe(0)
  expect(rows.map(({ system, ratio }) => system ?? ratio)).toEqual(['troupe', 'before', 'troupe/before'])
  const { opsPerSecond, least, most } = rows[2] ?? {}
  expect([least, opsPerSecond, most].map(Number).toSorted((one, other) => one - other)).toEqual([
    least,
    opsPerSecond,
    most,
  ])
})

test('the bench refuses an unknown workload and prints its options', async () => {
  const { code, stderr } = await bench(['--workload', 'x'])
  expect(code).toBe(2)
  expect(stderr).toContain("there is no workload 'x'")
  expect(stderr).toContain('--inflight')
})

test('the bench compares the processor time of calls when no request is traced and when 1 % are traced', async () => {
  const { code, rows } = await bench(['--tracing', '--rounds', '1', '--seconds', '0.1', '--json'])
  expect(code).toBe(0)
  expect(rows.map(({ workload, name }) => [workload, name])).toEqual(
    ['map.set', 'map.get linearizable', 'queue.send', 'queue.receive+ack'].map((workload) => [workload, '1 % traced']),
  )
})

test.skipIf(!hasRedis || process.platform !== 'linux')(
  'the bench of breadth measures both programs of each row at both sizes, and finds their results right',
  async () => {
    const { code, rows } = await bench(['--breadth', '--rounds', '1', '--seconds', '0.01', '--json'])
    const both = [expect.any(Number), expect.any(Number)]
    expect(rows).toMatchObject(ROWS.map(({ name }) => ({ row: name, micros: both, plainMicros: both })))
    expect(code).toBe(0)
  },
)
