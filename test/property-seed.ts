/**
 * Gives the properties of each test a fixed seed, so that a second run cannot hide a failure of the first.
 * The campaign `properties` chooses other seeds.
 */

import { createHash } from 'node:crypto'
import * as fc from 'fast-check'
import { beforeEach } from 'vitest'
import { optionOf } from './campaign.ts'

beforeEach(({ task }) => {
  const hash = createHash('sha256').update(`${optionOf('seed') ?? 'suite'} ${task.name}`)
  fc.configureGlobal({ seed: hash.digest().readInt32LE() })
})
