/** Fails if a file of `src/` writes a mechanism that the shared kit has. It knows only the usual forms of each. */

import { readdirSync, readFileSync } from 'node:fs'
import { posix, sep } from 'node:path'

const MECHANISMS = [
  {
    form: /(pause|delay|wait)(_?ms)? \*=? 2\b|min\(2 \* [\w.#]*(pause|delay|wait)(_?ms)?\b|_MS \* 2 \*\* \(?[\w.#]*(tries|attempt|failure)/i,
    home: 'src/base/backoff.ts',
  },
  { form: /\bfunction (pause|sleep)\b/, home: 'src/call/pause.ts' },
  { form: /\bclass \w*Deadlines\b/, home: 'src/call/deadlines.ts' },
]

for (const path of readdirSync('src', { recursive: true, encoding: 'utf8' })) {
  const file = posix.join('src', path.replaceAll(sep, '/'))
  if (!file.endsWith('.ts')) continue
  const text = readFileSync(file, 'utf8')
  for (const { form, home } of MECHANISMS) {
    const [found] = form.exec(text) ?? []
    if (found === undefined || file === home) continue
    console.error(`${file} has \`${found}\`, a mechanism that exists already. Use ${home}, and extend it if necessary.`)
    process.exitCode = 1
  }
}
