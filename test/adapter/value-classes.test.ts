/** Checks the guide's table of value classes with the real packages, after `npm ci` in `tools/libraries`. */

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { isTroupeError } from '../../src/base/error.ts'
import { ValueCodec } from '../../src/base/value/codec.ts'
import { LossCheck } from '../../src/base/value/loss-check.ts'
import { root } from '../process/os-process.ts'

const FOLDER = join(root, 'tools/libraries')
const GUIDE = readFileSync(join(root, 'docs/reference/data/values.md'), 'utf8')
const ROWS = [...GUIDE.matchAll(/^\| (.+) \| ([a-z ]+) \| ([a-z]+) \|$/gm)].flatMap(([, names = '', plain, json]) =>
  names.split(', ').map((name) => ({ name, plain, json })),
)

function outcomeOf(value: object, values?: 'json'): string {
  const warnings: string[] = []
  const codec = new ValueCodec(undefined, undefined, { losses: new LossCheck((message) => warnings.push(message)) })
  try {
    const copy = codec.decode(codec.for({ values }).encode(value))
    if (values === undefined && warnings.length > 0) return 'warning'
    expect(copy).toEqual(values === undefined ? { ...value } : JSON.parse(JSON.stringify(value)))
    return values === undefined ? 'all fields' : typeof copy
  } catch (error) {
    if (isTroupeError(error, 'UNSERIALIZABLE')) return 'refused'
    throw error
  }
}

describe.skipIf(!existsSync(join(FOLDER, 'node_modules/bson')))(
  'value classes (skipped until they are installed)',
  () => {
    test('each class has the outcomes that the guide names', () => {
      const all: Record<string, object> = createRequire(import.meta.url)(join(FOLDER, 'values.cjs')).VALUES
      const found = Object.entries(all).map(([name, value]) => ({
        name,
        plain: outcomeOf(value),
        json: outcomeOf(value, 'json'),
      }))
      expect(new Set(found)).toEqual(new Set(ROWS))
    })
  },
)
