import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { COMMANDS, run } from '../../../../src/tool/cli/run.ts'
import { OutputError } from '../../../../src/tool/cli/terminal/output.ts'
import { FakeTerminal } from './fake-terminal.ts'

describe('map commands', () => {
  test('`troupe map get` prints the text that `troupe map set` stored', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('map set greetings hello Hi')).toBe(0)
    expect(terminal.out[0]).toMatch(/^revision \d+$/)
    expect(await terminal.run('map get greetings hello')).toBe(0)
    expect(terminal.out).toEqual(['Hi'])
    expect(terminal.closed).toBe(2)
  })

  test('`troupe map set --json-value` stores an object, and `troupe map get` prints it as JSON', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set users ann {"age":7} --json-value')
    expect((await terminal.troupe.map(defineMap('users')).get('ann'))?.value).toEqual({ age: 7 })
    await terminal.run('map get users ann')
    expect(terminal.out).toEqual(['{"age":7}'])
  })

  test('`troupe map set` reads the value from standard input when it is -', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = 'two\nlines\n'
    await terminal.run('map set notes n -')
    await terminal.run('map get notes n')
    expect(terminal.out).toEqual(['two\nlines\n'])
  })

  test('`troupe map set` takes a value that begins with - after --', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('map set numbers n -1')).toBe(2)
    expect(terminal.errors[0]).toContain('put -- before a value that begins with -')
    expect(await terminal.run('map set numbers n -- -1')).toBe(0)
    await terminal.run('map get numbers n')
    expect(terminal.out).toEqual(['-1'])
  })

  test('`troupe map set` on a terminal warns that JSON is stored as text unless --json-value is given', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set users ann {"age":7}')
    expect(terminal.errors).toEqual([])
    terminal.screen = { open: () => undefined, draw: () => undefined, close: () => undefined }
    await terminal.run('map set users ann {"age":7}')
    expect(terminal.errors[0]).toContain('with --json-value it becomes an object')
  })

  test('`troupe map get` of an absent key ends with exit code 1, and with --json prints revision 0', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('map get users nobody')).toBe(1)
    expect(terminal.out).toEqual([])
    expect(terminal.errors[0]).toContain("'nobody' has no value in users")
    expect(await terminal.run('map get users nobody --json')).toBe(1)
    expect(JSON.parse(terminal.out[0] ?? '')).toEqual({ map: 'users', key: 'nobody', value: null, revision: '0' })
  })

  test('`troupe map set` with an outdated --if-revision ends with exit code 1 and prints CONFLICT with a remedy', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set users ann 1')
    expect(await terminal.run('map set users ann 2 --if-revision 0')).toBe(1)
    expect(terminal.errors[0]).toMatch(/^troupe: CONFLICT: .*\n {2}.*Read the state again/)
    await terminal.run('map get users ann --json')
    const { revision } = JSON.parse(terminal.out[0] ?? '')
    expect(await terminal.run(`map set users ann 2 --if-revision ${revision}`)).toBe(0)
    expect(await terminal.run(`map delete users ann --if-revision ${revision}`)).toBe(1)
  })

  test('`troupe map delete` says whether the key existed', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set users ann 1')
    await terminal.run('map delete users ann --json')
    expect(JSON.parse(terminal.out[0] ?? '')).toMatchObject({ existed: true })
    expect(await terminal.run('map delete users ann')).toBe(0)
    expect(terminal.out[0]).toContain('had no value')
  })

  test('`troupe map scan` prints entries in key order and respects prefix, limit, range and direction', async () => {
    const terminal = new FakeTerminal()
    for (const key of ['b', 'a2', 'a1', 'a3']) await terminal.run(`map set m ${key} v-${key}`)
    await terminal.run('map scan m --prefix a --limit 2')
    expect(terminal.out).toEqual(['a1\tv-a1', 'a2\tv-a2'])
    await terminal.run('map scan m --reverse --limit 1 --json')
    expect(terminal.out.map((line) => JSON.parse(line))).toMatchObject([{ key: 'b', value: 'v-b' }])
    await terminal.run('map scan m --from a2 --until b')
    expect(terminal.out).toEqual(['a2\tv-a2', 'a3\tv-a3'])
  })

  test('`troupe map watch` prints changes until it is interrupted, and then ends with exit code 0', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set m before 0')
    const ended = run(['map', 'watch', 'm', '--from', '0'], terminal, '')
    await expect.poll(() => terminal.out.at(-1)).toBe('set\tbefore\t0')
    await terminal.troupe.map(defineMap('m')).set('a', [1])
    await terminal.troupe.map(defineMap('m')).delete('a')
    await expect.poll(() => terminal.out.slice(-2)).toEqual(['set\ta\t[1]', 'delete\ta'])
    terminal.interrupt()
    expect(await ended).toBe(0)
  })
})

test('`troupe status` prints which commands the cluster supports (its level), and names the node whose disk has damaged data', async () => {
  const terminal = new FakeTerminal()
  const found = { cluster: 'c', answeredBy: 'n2', level: 2, mendedPieces: 3, members: [], groups: [] }
  terminal.replaced = { status: async () => found }
  expect(await terminal.run('status')).toBe(0)
  expect(terminal.out.slice(0, 2)).toEqual([
    'cluster c: 0 of 0 nodes up, level 2 (seen by n2)',
    '3 damaged pieces of large payloads were replaced by copies from other nodes: check the disk of n2',
  ])
  await terminal.run('status --json')
  expect(JSON.parse(terminal.out.join(''))).toEqual(found)
})

describe('the addresses of the cluster', () => {
  test('--connect takes precedence over TROUPE_CONNECT, and TROUPE_CONNECT over the default addresses', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('status')
    expect(terminal.connectedTo).toEqual(['127.0.0.1:7401', '127.0.0.1:7402', '127.0.0.1:7403'])
    terminal.environment.TROUPE_CONNECT = 'a:1, b:2'
    await terminal.run('status')
    expect(terminal.connectedTo).toEqual(['a:1', 'b:2'])
    await terminal.run('status --connect c:3')
    expect(terminal.connectedTo).toEqual(['c:3'])
  })
})

describe('a wrong command line', () => {
  test.each([
    ['stauts', "did you mean 'status'"],
    ['mpa get m k', "did you mean 'map get'"],
    ['map gte m k', "did you mean 'map get'"],
    ['map', 'needs one of: get, set, delete, clear, scan, watch'],
    ['map get m', 'KEY is missing'],
    ['map set m k v w', "'w' is one too many"],
    ['map get m k --raed local', "did you mean '--read'"],
    ['map get m k --read sometimes', "must be 'linearizable', 'local' or the greatest age"],
    ['map get m k --timeout soon', '--timeout must be a number with a unit'],
    ['map scan m --limit -1', '--limit must be an integer of at least 0'],
    ['map scan m --limit', '--limit needs a value'],
    ['map scan m --limit=many', '--limit must be an integer'],
    ['map set m k {x --json-value', "with --json-value, VALUE must be JSON, got '{x'"],
    ['map set m k v --if-revision latest', 'must be a revision'],
    ['where k', 'needs --map MAP'],
    ['place acme', 'needs either --on NODE or --anywhere'],
    ['place acme --on n1 --anywhere', 'needs either --on NODE or --anywhere'],
    ['place acme/eu --on n1', "the keys of 'acme/eu' belong to the tenant 'acme'"],
    ['status --json=yes', 'takes no value'],
    ['map get m k --timeout 5', "such as 500ms, 5s, 10m, 2h or 3d, got '5'"],
    ['get map users', "did you mean 'map get'"],
    ['get queues', "did you mean 'queues'"],
    ['queue list', "did you mean 'queues'"],
    ['queue rm emails', "did you mean 'queue delete'"],
    ['queue retry emails', "did you mean 'queue redrive'"],
    ['publish orders x', "did you mean 'topic publish'"],
    ['topic send orders x', "did you mean 'topic publish'"],
    ['queue foo emails', 'known: '],
    ['--conect a:1 status', "did you mean '--connect'"],
    ['--json', 'a command is missing'],
    ['bench --workload map.sett', 'must be any of map.set'],
    ...['--heartbeat-ms', '--election-timeout-ms', '--take-over-after-ms', '--memory-mb'].map((flag) => [
      `start ${flag} 300`,
      `has no option '${flag}'`,
    ]),
    ['bench --seconds 1', "has no option '--seconds'"],
    ['drill split n1 --seconds 10', "has no option '--seconds'"],
    ['--election-timeout 300 start --heartbeat-interval 0.2s', '(300 ms), got 200'],
    ['start --election-timeout-m 1s', "did you mean '--election-timeout'"],
    ['start --data-dri x', "did you mean '--data-dir'"],
  ])(
    'a wrong command line ends with exit code 2 and an error that names the mistake: troupe %s: %s',
    async (line, says) => {
      const terminal = new FakeTerminal()
      expect(await terminal.run(line)).toBe(2)
      expect(terminal.errors.join('\n')).toContain(says)
      expect(terminal.errors.join('\n')).toContain('--help')
      expect(terminal.out).toEqual([])
    },
  )

  test('options may stand before and between the words of a command', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('--connect a:1 map --json set m k v')).toBe(0)
    expect(terminal.connectedTo).toEqual(['a:1'])
    expect(JSON.parse(terminal.out[0] ?? '')).toMatchObject({ map: 'm', key: 'k' })
    expect(await terminal.run('--help map set')).toBe(0)
    expect(terminal.out[0]).toContain('troupe map set')
  })

  test('an option takes a value in all commands that have it or in none, so that it can stand before the command', () => {
    const kinds = new Map<string, boolean>()
    for (const { name, flags } of COMMANDS) {
      for (const [flag, { value }] of Object.entries(flags)) {
        expect(kinds.get(flag) ?? value !== undefined, `--${flag} of ${name}`).toBe(value !== undefined)
        kinds.set(flag, value !== undefined)
      }
    }
  })

  test('an argument whose bytes were not UTF-8 is refused', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('map set m k caf\ufffd')).toBe(2)
    expect(terminal.errors[0]).toContain('set the terminal to UTF-8')
  })

  test('with --json an error is printed to standard error as a JSON document', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('map get m --json')).toBe(2)
    expect(JSON.parse(terminal.errors[0] ?? '')).toMatchObject({ error: { code: 'USAGE' } })
  })

  test('an invalid name of a map is refused with INVALID_ARGUMENT', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('map get m* k')).toBe(2)
    expect(terminal.errors[0]).toContain('INVALID_ARGUMENT')
  })
})

describe('help', () => {
  test('troupe --help lists every command, and each command has a help page with examples', async () => {
    const terminal = new FakeTerminal()
    expect(await terminal.run('--help')).toBe(0)
    const overview = terminal.out.join('\n')
    for (const { name, examples } of COMMANDS) {
      expect(overview).toContain(name)
      expect(await terminal.run(`${name} --help`)).toBe(0)
      const page = terminal.out.join('\n')
      expect(examples.length).toBeGreaterThan(0)
      for (const [line] of examples) expect(page).toContain(line)
    }
  })

  test('the help page of a command appears with help COMMAND and with -h, and a group lists its commands', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set -h')
    const page = [...terminal.out]
    await terminal.run('help map set')
    expect(terminal.out).toEqual(page)
    await terminal.run('map --help')
    expect(terminal.out.join('\n')).toContain('map watch MAP')
  })

  test('--version prints the version', async () => {
    const terminal = new FakeTerminal()
    for (const words of ['--version', 'version']) {
      await terminal.run(words)
      expect(terminal.out).toEqual(['1.2.3'])
    }
  })

  test('--help after -- is a value, not an option', async () => {
    const terminal = new FakeTerminal()
    await terminal.run('map set m k -- --help')
    await terminal.run('map get m k')
    expect(terminal.out).toEqual(['--help'])
  })
})

test('`troupe bench` deletes the keys that it has written at its end, after Ctrl-C and after a failure', {
  tags: 'long',
}, async () => {
  const terminal = new FakeTerminal()
  const map = terminal.troupe.map(defineMap('troupe-bench'))
  const count = async (): Promise<number> => {
    let keys = 0
    for await (const _ of map.scan()) keys += 1
    return keys
  }
  let filled = 0
  // The command prints its heading when it has filled the map.
  terminal.print = async () => {
    filled = await count()
    terminal.interrupt()
  }
  expect(await run(['bench', '--inflight', '4'], terminal, '')).toBe(130)
  expect(filled).toBe(1000)
  expect(await count()).toBe(0)

  const other = new FakeTerminal()
  const full = other.troupe.map(defineMap('troupe-bench'))
  let calls = 0
  const failing = new Proxy(full, {
    get: (target, name) => {
      if (name === 'get') return () => Promise.reject(new TroupeError('NO_QUORUM', 'no majority'))
      const method = Reflect.get(target, name)
      if (name === 'delete') calls += 1
      return typeof method === 'function' ? method.bind(target) : method
    },
  })
  other.replaced = { map: () => failing as never }
  expect(await other.run('bench --workload map.get --inflight 4')).toBe(2)
  expect(await other.run(['bench', '--workload', 'map.get linearizable', '--inflight', '4'])).toBe(1)
  expect(other.errors[0]).toContain('NO_QUORUM')
  expect(calls).toBe(1000)
  for await (const entry of full.scan()) expect(entry).toBeUndefined()
})

test('`troupe bench` prints a row for each workload and number of concurrent operations', {
  tags: 'long',
}, async () => {
  const terminal = new FakeTerminal()
  expect(await terminal.run('bench --workload map.set --inflight 1,2 --duration 1s --json')).toBe(0)
  const rows = terminal.out.map((line) => JSON.parse(line))
  expect(rows.map((row) => [row.system, row.workload, row.inflight])).toEqual([
    ['troupe', 'map.set', 1],
    ['troupe', 'map.set', 2],
  ])
  expect(rows[0].opsPerSecond).toBeGreaterThan(0)
})

test.each([
  ['ends with 141 when its reader closes the pipe', false, 141],
  ['ends with 0 after Ctrl-C, even if Ctrl-C has also ended its reader', true, 0],
])('`troupe topic tail` %s', async (_, isInterrupted, exitCode) => {
  const terminal = new FakeTerminal()
  await terminal.run('topic publish orders first')
  terminal.print = async () => {
    if (isInterrupted) terminal.interrupt()
    throw new OutputError(Object.assign(new Error('write EPIPE'), { code: 'EPIPE' }))
  }
  expect(await terminal.run('topic tail orders --from earliest')).toBe(exitCode)
  expect([terminal.errors, terminal.closed]).toEqual([[], 2])
})
