import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'rolldown'
import { expect, test } from 'vitest'
import { kafkaClient } from '../../scripts/bundle/kafka-client.mjs'
import { root } from '../process/os-process.ts'

const read = (file: string): string => readFileSync(join(root, 'bundle', file), 'utf8')

/** Returns the files that this one imports statically or requires. */
function loadedWith(file: string, found = new Set<string>()): Set<string> {
  if (found.has(file)) return found
  found.add(file)
  for (const [, path = ''] of read(file).matchAll(/(?:^(?:import|export)(?:.*from)?|require\()"(\.[^"]+)"/gm))
    loadedWith(join(file, '..', path), found)
  return found
}

test("`troupe/kafka` has Kafka's client, `troupe` loads none of it, and no type of the package needs it", () => {
  const hasClient = (entry: string): boolean => [...loadedWith(entry)].some((file) => read(file).includes('PLT_KFK_'))
  expect(['kafka.mjs', 'kafka.cjs', 'index.mjs', 'index.cjs'].map(hasClient)).toEqual([true, true, false, false])
  const types = readdirSync(join(root, 'bundle/types')).filter((name) => name.startsWith('adapter_kafka_'))
  expect(types).not.toEqual([])
  expect(types.filter((file) => read(`types/${file}`).includes('@platformatic'))).toEqual([])
})

test("the bundle has the requests of Kafka's client, and not the loader that reads them from the client's files", () => {
  expect([...loadedWith('kafka.cjs')].filter((file) => read(file).includes('PLT_KFK_DEP_APIS'))).toEqual([])
})

test.each(['kafka.mjs', 'kafka.cjs'])(
  '%s loads without WebAssembly, and imports no package for Kafka',
  { tags: 'long' },
  (file) => {
    const program = `import(${JSON.stringify(join(root, 'bundle', file))}).then(({ kafka }) => console.log(typeof kafka))`
    expect(spawnSync(process.execPath, ['--jitless', '-e', program], { encoding: 'utf8' }).stdout).toBe('function\n')
    const texts = [...loadedWith(file)].map(read).join('\n')
    expect(texts.match(/(from |require\()"(?!\.|node:|url"|buffer"|@opentelemetry).*?"/g)).toBeNull()
  },
)

test('the bundle decompresses records of Kafka after thousands of damaged batches', { tags: 'long' }, async () => {
  const input = join(root, 'src/adapter/kafka/protocol/compression.ts')
  const { output } = await build({ input, platform: 'node', plugins: [kafkaClient], write: false })
  const program = `${output[0].code}
    for (let left = 10_000; left > 0; left--) try { decompress(2, Buffer.of(9, 255)) } catch {}
    console.log(String(decompress(2, Buffer.of(2, 4, 111, 107))))`
  const { stdout } = spawnSync(process.execPath, ['--input-type=module'], { input: program, encoding: 'utf8' })
  expect(stdout).toBe('ok\n')
})
