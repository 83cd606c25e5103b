/** Lets programs run both rounds of their commits, as they do when several nodes lead. So a test can stop one halfway. */

import { onTestFinished, vi } from 'vitest'
import { CommitAttempt } from '../../src/native/client/commit/attempt.ts'

export function keepRoundsInPrograms(): void {
  const delegate = vi.spyOn(CommitAttempt.prototype, 'delegate').mockReturnValue(undefined)
  onTestFinished(() => delegate.mockRestore())
}
