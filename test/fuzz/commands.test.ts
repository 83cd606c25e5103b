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

/** The kind and the body of each command. Its session would drop most mutations as repeats. */
function* commandsOf(entry: Uint8Array): Generator<Uint8Array> {
  for (const batch = new BatchReader(entry); batch.next(); ) {
    const whole = entry.subarray(batch.reader.at, batch.end)
    yield Buffer.concat([whole.subarray(0, 1), whole.subarray(COMMAND_HEAD_BYTES)])
  }
}

test('a shard answers each damaged command, and its state then decodes to itself', async () => {
  const recorded = (await recording()).logs.flat().flatMap((entry) => [...commandsOf(entry)])
  const kinds = Array.from({ length: 256 }, (_, kind) => kind).filter((kind) => hasCommand(LEVEL, kind))
  const samples = [...varied(recorded), ...kinds.map((kind) => Buffer.alloc(32).fill(kind, 0, 1))]
  const fresh = await shards('commands')
  let [shard, age] = [fresh(), 0]
  const parse = (input: Buffer): string => {
    const batch = new BatchWriter()
    batch.add(command(input[0] ?? 0, (writer) => writer.raw(input.subarray(1))))
    let status = 0
    const used = shard
    if (++age % LIFE === 0) shard = fresh()
    used.apply(batch.finish(used.time + 10_000, LEVEL), (_, reply) => (status = reply[0] ?? 0))
    if (used !== shard) {
      const twin = new Shard()
      expect(() => twin.restore([new Uint8Array(snapshotOf(used))])).not.toThrow()
      expect(twin.digest()).toBe(used.digest())
    }
    return `${input[0]} ${status}`.replaceAll(/./g, (digit) => 'abcdefghij'[Number.parseInt(digit, 10)] ?? '-')
  }
  await fuzz(2000, { name: 'commands', samples, parse })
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
  await fuzz(
    1000,
    { name: 'entries', samples: varied(logs.flat()), parse: apply },
    { name: 'queries', samples: [...varied(queries), ...blanks], parse: query },
  )
})

test('a damaged snapshot gives a state or a coded error', async () => {
  const fresh = await shards('snapshots')
  const samples = Array.from({ length: 8 }, () => snapshotOf(fresh()))
  await fuzz(500, { name: 'snapshots', samples, parse: (input) => new Shard().restore([new Uint8Array(input)]) })
})
