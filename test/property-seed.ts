/**
 * Gives the properties of each test a fixed seed, so that a second run cannot hide a failure of the first.
 * The environment variable `PROPERTY_SEED` chooses other seeds.
 */

import { createHash } from 'node:crypto'
import fc from 'fast-check'
import { beforeEach } from 'vitest'

beforeEach(({ task }) => {
  const hash = createHash('sha256').update(`${process.env.PROPERTY_SEED ?? 1} ${task.name}`)
  fc.configureGlobal({ seed: hash.digest().readInt32LE() })
})
