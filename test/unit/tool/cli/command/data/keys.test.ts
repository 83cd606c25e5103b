import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const HOUR = 3_600_000
let terminal: FakeTerminal
beforeEach(() => {
  vi.useFakeTimers({ now: new Date('2031-01-01T00:00Z') })
  terminal = new FakeTerminal()
})
afterEach(() => vi.useRealTimers())

/** Returns the exit code, and the lines of standard output. */
async function run(line: string): Promise<readonly (number | string)[]> {
  return [await terminal.run(line), ...terminal.out]
}

test('the command line shows the remaining time of a key beside its value, and only if it has one', async () => {
  await run('map set m a 1 --ttl 3h')
  await run('map set m b 2')
  await vi.advanceTimersByTimeAsync(HOUR)
  await run('map set m a 3 --keep-ttl')
  expect(await run('map get m a')).toEqual([0, '3'])
  expect(terminal.errors).toEqual(["troupe: 'a' expires in 2 h"])
  expect(await run('map get m a --json')).toEqual([0, expect.stringContaining(`"ttl":${2 * HOUR}`)])
  expect(await run('map scan m')).toEqual([0, 'a\t3\texpires in 2 h', 'b\t2'])
  await vi.advanceTimersByTimeAsync(2 * HOUR + 1000)
  expect(await run('map watch m --from 0 --limit 4')).toContain('expired\ta')
})

test('`troupe map touch` sets or removes the expiry of a key, and fails for an absent key', async () => {
  expect(await run('map touch m a --ttl 5m')).toEqual([1])
  await run('map set m a 1')
  await run('map touch m a --ttl 5m')
  expect(await run('map scan m')).toEqual([0, 'a\t1\texpires in 5 m'])
  await run('map touch m a --ttl never')
  expect(await run('map scan m')).toEqual([0, 'a\t1'])
})

test('`troupe map increment` prints the sum, and fails beyond a bound or on a text', async () => {
  expect(await run('map increment m a --by 3')).toEqual([0, '3'])
  expect(await run('map increment m a --by -4 --min -1')).toEqual([0, '-1'])
  expect(await run('map increment m a --by -1 --min -1')).toEqual([1])
  expect(terminal.errors[0]).toContain('CONFLICT')
  await run('map set m text 1')
  expect(await run('map increment m text')).toEqual([1])
  expect(terminal.errors[0]).toContain('VALIDATION')
})

test('get-and-set and get-and-delete print the old value, and only a deletion fails without one', async () => {
  expect(await run('map get-and-set m a one')).toEqual([0])
  expect(await run('map get-and-set m a two')).toEqual([0, 'one'])
  expect(await run('map get-and-delete m a')).toEqual([0, 'two'])
  expect(await run('map get-and-delete m a')).toEqual([1])
})

test('one command writes, reads or deletes many keys, and a read fails if a key is absent', async () => {
  expect(await run('map set-many m a 1 b [2] --json-value')).toEqual([0, 'wrote 2 keys'])
  expect(await run('map get-many m b a')).toEqual([0, 'b\t[2]', 'a\t1'])
  expect(await run('map get-many m absent a')).toEqual([1, 'a\t1'])
  expect(await run('map delete-many m a b absent')).toEqual([0, 'deleted 2 keys'])
})

test('`troupe rate take` fails when the key has no unit left, until `troupe rate reset`', async () => {
  const take = 'rate take logins ann --limit 2 --per 1h'
  expect(await run(`${take} --cost 2`)).toEqual([0, 'allowed, 0 left'])
  expect(await run(take)).toEqual([1, 'refused, try again in 30 m'])
  await run('rate reset logins ann')
  expect(await run(take)).toEqual([0, 'allowed, 1 left'])
})

test.each([
  ['map set m a 1 --ttl 0', 'at least 1ms'],
  ['map set m a 1 --ttl 60', 'a number with a unit'],
  ['map set m a 1 --ttl 4000d', '10 years'],
  ['map touch m a', 'needs --ttl'],
  ['map increment m a --by 1.5', '--by must be an integer'],
  ['map set-many m a 1 b', "'b' has none"],
  ['rate take r k --limit 1', 'needs --limit and --per'],
])('the command `%s` is refused, and changes nothing', async (line, message) => {
  expect(await run(line)).toEqual([2])
  expect(terminal.errors[0]).toContain(message)
  expect(await run('map scan m')).toEqual([0])
})

test('an import keeps the expiry of each key, and does not revive a key that has expired since the export', async () => {
  for (const line of ['map set m day 1 --ttl 1d', 'map set m ever 2', 'map set m week 3 --ttl 7d']) await run(line)
  const [, ...lines] = await run('export map m')
  expect(lines.slice(0, 2)).toEqual([
    '{"key":"day","expiresAt":"2031-01-02T00:00:00.000Z","value":"1"}',
    '{"key":"ever","value":"2"}',
  ])
  await vi.advanceTimersByTimeAsync(24 * HOUR)
  terminal.stdin = lines.join('\n')
  expect(await run('import map copy')).toEqual([0, '2 imported, 1 had expired'])
  expect(await run('map scan copy')).toEqual([0, 'ever\t2', 'week\t3\texpires in 6 d'])
})

test('a slow reader of an export does not move the end of any key', async () => {
  const map = terminal.troupe.map(defineMap('m'))
  // A line of this length is printed alone.
  for (const key of ['a1', 'a2', 'a3', 'b']) await map.set(key, 'x'.repeat(70_000), { ttl: 24 * HOUR })
  terminal.print = async (lines) => {
    terminal.out.push(JSON.parse(String(lines)).expiresAt)
    await vi.advanceTimersByTimeAsync(HOUR)
  }
  expect(await run('export map m --prefix a')).toEqual([
    0,
    ...Array.from({ length: 3 }, () => '2031-01-02T00:00:00.000Z'),
  ])
})

test('`troupe transaction` prints the keys from before its changes, and fails if a condition does not hold', async () => {
  await run('map set m a one')
  const [a, b] = ['a', 'b'].map((key) => ({ map: 'm', key }))
  terminal.stdin = JSON.stringify({
    if: [{ ...b, revision: '0' }],
    get: [a, b],
    set: [{ ...b, value: 2 }],
    delete: [a],
  })
  expect(await run('transaction -')).toEqual([0, expect.stringMatching(/^m\ta\t\d+\t"one"$/), 'm\tb\t0'])
  expect(await run('transaction -')).toEqual([1])
  expect(terminal.errors[0]).toContain('CONFLICT')
  expect(await run('map scan m')).toEqual([0, 'b\t2'])
})
