/**
 * Checks the committed texts that follow from the public interface: API Extractor's reports in `test/golden/api/` and
 * the reference pages in `docs/reference/api/`. With `--update` it rewrites them.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'
import { writePages } from './api-pages.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const update = process.argv.includes('--update')
const packageJsonFullPath = join(root, 'package.json')

/** @type {{ exports: Record<string, string | { types: { default: string } }> }} */
const { exports } = JSON.parse(readFileSync(packageJsonFullPath, 'utf8'))
const entries = Object.values(exports).flatMap((target) =>
  typeof target === 'string' ? [] : [join(root, 'dist/entry', basename(target.types.default))],
)
// `troupe/driver` passes on the whole contract.
const shared = ['entry/index', 'entry/driver', 'contract/contract']
  .map((module) => readFileSync(join(root, `dist/${module}.d.ts`), 'utf8'))
  .join('\n')
  .replace(/\{[^}]*\}/g, (names) => names.replace(/\s+/g, ' '))
const changed = entries.filter((types) => !isAsCommitted(types))

if (changed.length > 0 && !update) {
  console.error(
    'The public interface has changed. If you meant to change it, run `npm run check -- --update` and commit test/golden/api.',
  )
  process.exitCode = 1
}

const committed = join(root, 'docs/reference/api')
const written = update ? committed : join(root, 'temp/api-pages')
await writePages(entries, written)
const outdated = [...new Set([...readdirSync(written), ...readdirSync(committed)])].filter(
  (page) => textOf(join(written, page)) !== textOf(join(committed, page)),
)
if (outdated.length > 0) {
  console.error(
    `docs/reference/api is outdated (${outdated.join(', ')}): run \`npm run check -- --update\` and commit it.`,
  )
  process.exitCode = 1
}

/** @param {string} file */
function textOf(file) {
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined
}

/** @param {string} types the declarations of one entry */
function isAsCommitted(types) {
  const report = { logLevel: ExtractorLogLevel.None, addToApiReportFile: false }
  const config = ExtractorConfig.prepare({
    packageJsonFullPath,
    configObjectFullPath: undefined,
    configObject: {
      projectFolder: root,
      mainEntryPointFilePath: types,
      compiler: { tsconfigFilePath: join(root, 'tsconfig.json') },
      apiReport: {
        enabled: true,
        reportFileName: basename(types, '.d.ts'),
        reportFolder: join(root, 'test/golden/api'),
        reportTempFolder: join(root, 'temp/api'),
      },
      docModel: { enabled: false },
      dtsRollup: { enabled: false },
      tsdocMetadata: { enabled: false },
      newlineKind: 'lf',
      messages: {
        compilerMessageReporting: { default: { logLevel: ExtractorLogLevel.Error } },
        extractorMessageReporting: {
          default: report,
          'ae-forgotten-export': { logLevel: ExtractorLogLevel.Error, addToApiReportFile: false },
        },
        tsdocMessageReporting: { default: report },
      },
    },
  })
  const result = Extractor.invoke(config, {
    localBuild: update,
    printApiReportDiff: true,
    messageCallback: (message) => {
      if (message.messageId === 'ae-forgotten-export' && isShared(message.text)) {
        message.logLevel = ExtractorLogLevel.None
      }
    },
  })
  return result.succeeded && !result.apiReportChanged
}

/**
 * Whether a symbol that is missing in an entry is exported by `troupe` or `troupe/driver`, so that programs can import it.
 * @param {string} complaint
 */
function isShared(complaint) {
  const [, symbol] = /symbol "(\w+)"/.exec(complaint) ?? []
  return new RegExp(`^export .*\\b${symbol}\\b`, 'm').test(shared)
}
