/** The button of each change. It shows when it is busy, and says why it is off. */

import type { ComponentChildren, VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { ApiError } from '../api/request.ts'
import { missingGrant, type Need } from '../api/token.ts'
import { type Roster, roster, useEntry } from '../roster.ts'

/** The grants for want of which buttons of the page are off. */
export const missingGrants: Roster = roster()

interface ButtonProps {
  readonly need: Need
  /** Another reason why the button is off. */
  readonly obstacle?: string | false | undefined
  readonly isBusy?: boolean
  readonly look?: 'main' | 'dangerous' | undefined
  /** Absent for the button that submits its form. */
  readonly press?: () => void
  readonly children: ComponentChildren
}

export function Button({ need, obstacle, isBusy = false, look, press, children }: ButtonProps): VNode {
  const grant = missingGrant(need)
  useEntry(missingGrants, grant)
  const reason = grant === undefined ? obstacle || undefined : `You lack the grant ${grant}.`
  // A busy button stays enabled, so that it keeps the focus.
  return (
    <button
      type={press === undefined ? 'submit' : 'button'}
      class={look}
      title={reason}
      disabled={reason !== undefined && !isBusy}
      aria-busy={isBusy}
      onClick={press}
    >
      {children}
    </button>
  )
}

export interface Change {
  readonly isBusy: boolean
  /** The error of the last attempt. */
  readonly error: ApiError | undefined
  /** Begins the work, unless some is under way. */
  readonly run: (work: () => Promise<unknown>) => void
}

export function useChange(): Change {
  const [state, setState] = useState<Omit<Change, 'run'>>({ isBusy: false, error: undefined })
  const isRunning = useRef(false)
  const end = (error?: ApiError): void => {
    isRunning.current = false
    setState({ isBusy: false, error })
  }
  const run: Change['run'] = (work) => {
    if (isRunning.current) return
    isRunning.current = true
    setState({ isBusy: true, error: undefined })
    work().then(() => end(), end)
  }
  return { ...state, run }
}
