import { expect, test } from 'vitest'
import { unreadable } from '../../../../../../src/api/data/schema.ts'
import { TroupeError } from '../../../../../../src/base/error.ts'
import { Marks, markOf } from '../../../../../../src/testing/simulation/workload/mixed/things.ts'

test('the workload `mixed` notices if a call that has failed had an effect, even if the schema refuses the stored value', () => {
  const marks = new Marks()
  const mark = markOf(0.5)
  marks.see(unreadable({ mark }, new TroupeError('VALIDATION', 'it does not fit')), 'a watch')
  marks.failed([mark], 'a call', new TroupeError('FULL', 'there is no room', { outcome: 'failed' }))
  expect(marks.judge()).toEqual([expect.stringContaining('appeared in a watch')])
})
