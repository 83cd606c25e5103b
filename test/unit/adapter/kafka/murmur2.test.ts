import { expect, test } from 'vitest'
import { murmur2, partitionOfKey } from '../../../../src/adapter/kafka/murmur2.ts'

/** From `UtilsTest.java` of Kafka. */
const JAVA = {
  '21': -973932308,
  foobar: -790332482,
  'a-little-bit-long-string': -985981536,
  'a-little-bit-longer-string': -1486304829,
  lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8: -58897971,
  abc: 479470107,
}

test('the Kafka driver computes the same hash of a key as the Java producer of Kafka', () => {
  const hashes = Object.keys(JAVA).map((key) => [key, murmur2(Buffer.from(key))])
  expect(Object.fromEntries(hashes)).toEqual(JAVA)
})

test('a key whose hash is negative also gets a valid partition in Kafka', () => {
  expect(partitionOfKey(Buffer.from('21'), 12)).toBe((-973932308 & 0x7fffffff) % 12)
})
