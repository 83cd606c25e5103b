/** Asks for the token of the HTTP API if there is none, or if the server has refused it. Or asks for a new login. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { refusal, user, useToken } from '../api/token.ts'
import { capitalized } from '../part/run-state.tsx'

export function SignInPage(): VNode {
  if (user === undefined) return <TokenForm />
  return (
    <main class="sign-in">
      <h1>Your login has ended</h1>
      <p>Log in to the application again, and then reload this page.</p>
      <button type="button" class="main" onClick={() => location.reload()}>
        Reload
      </button>
    </main>
  )
}

function TokenForm(): VNode {
  const [typed, setTyped] = useState('')
  return (
    <main class="sign-in">
      <h1>{refusal.value === undefined ? 'This console needs its token' : 'The token was refused'}</h1>
      {refusal.value !== undefined && (
        <p class="failed" role="alert">
          {capitalized(refusal.value)}.
        </p>
      )}
      <p>
        Open the link that the node has printed when it started; the token is a part of it. Or make one with{' '}
        <code>npx troupe token</code>, and paste it here.
      </p>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          useToken(typed)
          setTyped('')
        }}
      >
        <label class="field">
          Token
          <input
            type="password"
            required
            autocomplete="off"
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
        <button type="submit" class="main">
          Open the console
        </button>
      </form>
    </main>
  )
}
