import { expect, test } from 'vitest'
import { pick } from '../../src/base/random.ts'
import { hasCommand } from '../../src/native/engine/machine/shard/commands.ts'
import { Shard } from '../../src/native/engine/machine/shard/shard.ts'
import { BatchReader, BatchWriter } from '../../src/native/format/command/batch.ts'
import { COMMAND_HEAD_BYTES } from '../../src/native/format/command/command.ts'
import { LEVEL } from '../../src/native/format/command/level.ts'
import { command } from '../unit/native/engine/machine/operations.ts'
import { fuzz, randomFor } from './fuzzer.ts'
import { recording, varied } from './recording.ts'

/** How many damaged inputs a shard gets before a fresh one takes its place. */
const LIFE = 100

interface Applied {
  readonly input: Buffer
  readonly entry: Uint8Array
}

/** Returns shards in the middle of a recorded log. */
async function shards(name: string): Promise<() => Shard> {
  const random = randomFor(`shards for ${name}`)
  const logs = (await recording()).logs.filter((log) => log.length > 20)
  return () => {
    const [shard, log] = [new Shard(), pick(random, logs)]
    for (const entry of log.slice(0, random.below(Math.min(300, log.length)))) shard.apply(entry, () => {})
    return shard
  }
}

function snapshotOf(shard: Shard): Buffer {
  const frozen = shard.freeze()
  const bytes = Buffer.concat([...frozen.chunks()])
  frozen.release()
  return bytes
}

/** Says why the state of a shard does not decode to itself. */
function faultOf(shard: Shard): string | undefined {
  try {
    const twin = new Shard()
    twin.restore([new Uint8Array(snapshotOf(shard))])
    return twin.digest() === shard.digest() ? undefined : 'it has another digest'
  } catch (error) {
    return String(error)
  }
}

/** Executes the entries again, to name the first one after which the state does not decode to itself. */
function culpritOf(snapshot: Buffer, entries: readonly Applied[]): string | undefined {
  const shard = new Shard()
  shard.restore([new Uint8Array(snapshot)])
  const found = entries.find(({ entry }) => {
    shard.apply(entry, () => {})
    return faultOf(shard) !== undefined
  })
  return found?.input.subarray(0, 160).toString('hex')
}

/** The kind and the body of each command. Its session would drop most mutations as repeats. */
function* commandsOf(entry: Uint8Array): Generator<Uint8Array> {
  for (const batch = new BatchReader(entry); batch.next();) {
    const whole = entry.subarray(batch.reader.at, batch.end)
    yield Buffer.concat([whole.subarray(0, 1), whole.subarray(COMMAND_HEAD_BYTES)])
  }
}

test('a shard answers each damaged command, and its state then decodes to itself', async () => {
  const recorded = (await recording()).logs.flat().flatMap((entry) => [...commandsOf(entry)])
  const kinds = Array.from({ length: 256 }, (_, kind) => kind).filter((kind) => hasCommand(LEVEL, kind))
  const samples = [...varied(recorded), ...kinds.map((kind) => Buffer.alloc(32).fill(kind, 0, 1))]
  const fresh = await shards('commands')
  const born = (shard: Shard) => ({ shard, first: snapshotOf(shard), entries: [] as Applied[] })
  let life = born(fresh())
  const parse = (input: Buffer): string => {
    const { shard, first, entries } = life
    const batch = new BatchWriter()
    batch.add(command(input[0] ?? 0, (writer) => writer.raw(input.subarray(1))))
    const entry = batch.finish(shard.time + 10_000, LEVEL)
    const isLast = entries.push({ input, entry }) === LIFE
    if (isLast) life = born(fresh())
    let status = 0
    shard.apply(entry, (_, reply) => (status = reply[0] ?? 0))
    const fault = isLast ? faultOf(shard) : undefined
    if (fault !== undefined) throw new Error(`the state after the command ${culpritOf(first, entries)}: ${fault}`)
    return `${input[0]} ${status}`.replaceAll(/./g, (digit) => 'abcdefghij'[Number.parseInt(digit, 10)] ?? '-')
  }
  expect(await fuzz(2000, { name: 'commands', samples, parse })).toEqual([])
})

test('a shard answers each damaged log entry and query', async () => {
  const { logs, queries } = await recording()
  const fresh = await shards('entries')
  let [shard, age] = [fresh(), 0]
  const next = (): Shard => {
    if (++age % LIFE === 0) shard = fresh()
    return shard
  }
  const apply = (input: Buffer): unknown => {
    const replies: boolean[] = []
    next().apply(new Uint8Array(input), (_, reply) => replies.push(reply[0] === 0))
    return replies
  }
  const blanks = Array.from({ length: 256 }, (_, kind) => Buffer.alloc(17).fill(kind, 0, 1))
  const query = (input: Buffer): unknown => [...next().query(new Uint8Array(input)).subarray(8, 10)]
  expect(
    await fuzz(
      1000,
      { name: 'entries', samples: varied(logs.flat()), parse: apply },
      { name: 'queries', samples: [...varied(queries), ...blanks], parse: query },
    ),
  ).toEqual([])
})

test('a damaged snapshot gives a state or a coded error', async () => {
  const fresh = await shards('snapshots')
  const samples = Array.from({ length: 8 }, () => snapshotOf(fresh()))
  expect(
    await fuzz(500, { name: 'snapshots', samples, parse: (input) => new Shard().restore([new Uint8Array(input)]) }),
  ).toEqual([])
})
