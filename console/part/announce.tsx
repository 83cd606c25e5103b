/** Tells screen readers about changes of state: one polite live region, which is silent while only numbers change. */

import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import { onSignOut } from '../api/token.ts'

const announced = signal('')

onSignOut(() => announce(''))

export function announce(text: string): void {
  announced.value = text
}

export function LiveRegion(): VNode {
  return (
    <div class="unseen" role="status" aria-live="polite">
      {announced}
    </div>
  )
}
