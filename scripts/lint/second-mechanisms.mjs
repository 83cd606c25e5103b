/** Fails if a file of `src/` writes a mechanism that the shared kit has. It knows only the usual forms of each. */

import { readdirSync, readFileSync } from 'node:fs'
import { posix, sep } from 'node:path'

const ABOVE_DRIVERS = /^src\/(api|integration)\//

const MECHANISMS = [
  {
    form: /(pause|delay|wait)(_?ms)? \*=? 2\b|min\(2 \* [\w.#]*(pause|delay|wait)(_?ms)?\b|_MS \* 2 \*\* \(?[\w.#]*(tries|attempt|failure)/i,
    home: 'src/base/backoff.ts',
  },
  { form: /\bfunction (pause|sleep)\b/, home: 'src/call/pause.ts' },
  { form: /\bclass \w*Deadlines\b/, home: 'src/call/deadlines.ts' },
  // A pause of a fixed length that is named for a retry, or that follows a `catch` in the same paragraph.
  {
    form: /\b(pause|pauseUnlessAborted|sleep)\(([\w.#]+, )?\w*(AGAIN|RETRY)\w*[,)]|\b(pause|pauseUnlessAborted|sleep)\((?<=\bcatch\b.*\n(.+\n){0,10}.*)([\w.#]+, )?[A-Z\d_]+[,)]/,
    home: 'src/call/retry.ts',
    only: ABOVE_DRIVERS,
  },
  // Another test for an outage.
  {
    form: /'NO_QUORUM', .*'UNREACHABLE'|'UNREACHABLE', .*'NO_QUORUM'|\.retryable \|\||(const|function) isOutage\b/,
    home: 'src/call/retry.ts',
    only: ABOVE_DRIVERS,
  },
]

for (const path of readdirSync('src', { recursive: true, encoding: 'utf8' })) {
  const file = posix.join('src', path.replaceAll(sep, '/'))
  if (!file.endsWith('.ts')) continue
  const text = readFileSync(file, 'utf8')
  for (const { form, home, only } of MECHANISMS) {
    if (only?.test(file) === false) continue
    const [found] = form.exec(text) ?? []
    if (found === undefined || file === home) continue
    console.error(`${file} has \`${found}\`, a mechanism that exists already. Use ${home}, and extend it if necessary.`)
    process.exitCode = 1
  }
}
