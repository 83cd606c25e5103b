/**
 * Old log entries replay under their own level, so each old directory has the same state in every later version.
 * Version 0.5.0 has computed these digests. A change of one is a change of stored data: mend the code, not the digest.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { stateDigestOf, unpackInto, type Version } from './released-archive.ts'

const STATES: readonly (readonly [Version, archive: string, digest: string])[] = [
  ['0.1.0', 'one', '9cbd0a20b580ca80'],
  ['0.1.0', 'snapped', '8d81eb350f6f08a5'],
  ['0.1.0', 'three', 'db38eb2fb84f9c7e'],
  ['0.2.0', 'one', '0b4b089efbe1bda0'],
  ['0.2.0', 'three', 'b0637c866c2e1054'],
  ['0.3.0', 'one', '78a8ee1331801837'],
  ['0.3.0', 'snapped', '9710fb0ae165c8f3'],
  ['0.3.0', 'three', '638cf934ad744e5d'],
  ['0.4.0', 'one', '1477b7a9dc1e0bf3'],
  ['0.4.0', 'three', '5c87c00564b3db78'],
  ['0.5.0', 'one', 'e33250bb06c73e0f'],
  ['0.5.0', 'snapped', '548aea66b0442dbe'],
  ['0.5.0', 'three', '1a388b943636fde6'],
]

test.for(STATES)(
  'the directories of version %s in `%s` replay to the same state',
  async ([version, archive, pinned]) => {
    const directory = mkdtempSync(join(tmpdir(), 'troupe-released-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    unpackInto(directory, version, archive)
    const nodes = archive === 'three' ? ['n1', 'n2', 'n3'] : ['']
    const digests = await Promise.all(nodes.map((node) => stateDigestOf(join(directory, node))))
    expect(digests).toEqual(nodes.map(() => pinned))
  },
)
