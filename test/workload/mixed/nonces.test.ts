import { expect, test } from 'vitest'
import { unreadable } from '../../../src/api/data/schema.ts'
import { TroupeError } from '../../../src/base/error.ts'
import { Nonces, nonceOf } from './things.ts'

test('the workload `mixed` notices if a call that has failed had an effect, even if the schema refuses the stored value', () => {
  const nonces = new Nonces()
  const nonce = nonceOf(0.5)
  nonces.see(unreadable({ nonce }, new TroupeError('VALIDATION', 'it does not fit')), 'a watch')
  nonces.failed([nonce], 'a call', new TroupeError('FULL', 'there is no room', { outcome: 'failed' }))
  expect(nonces.judge()).toEqual([expect.stringContaining('appeared in a watch')])
})
