/**
 * vitest's default reporter, which also writes a `Count` to the file that `TEST_COUNT` names. vitest's own files leave out
 * errors outside all tests. Its summary would call a test skipped if the command did not select it.
 */

import { writeFileSync } from 'node:fs'
import { relative } from 'node:path'
import { DefaultReporter } from 'vitest/node'

const STACK_LINES = 6
const REASON_LINES = 24

/**
 * @typedef {object} Count
 * @property {number} passed
 * @property {string[]} failed names of tests with their errors, of files and suites that could not run, and errors outside all tests
 * @property {string[]} skipped names of selected tests that did not run
 */

export default class TestReporter extends DefaultReporter {
  /**
   * @override
   * @type {DefaultReporter['reportTestSummary']}
   */
  reportTestSummary(files, ...others) {
    const selected = files.flatMap((file) => {
      const module = /** @type {import('vitest/node').TestModule} */ (this.ctx.state.getReportedEntity(file))
      const tests = [...module.children.allTests()].filter((test) => this.#isSelected(test))
      const tasks = tests.flatMap(({ id }) => this.ctx.state.idMap.get(id) ?? [])
      return tasks.length === 0 && module.state() === 'skipped' ? [] : [{ ...file, tasks }]
    })
    super.reportTestSummary(selected, ...others)
  }

  /**
   * @override
   * @type {DefaultReporter['onTestRunEnd']}
   */
  onTestRunEnd(files, errors, reason) {
    super.onTestRunEnd(files, errors, reason)
    /** @type {Count} */
    const count = { passed: 0, failed: [], skipped: [] }
    for (const file of files) this.#add(file, count)
    for (const { message, stack, VITEST_TEST_PATH: path } of errors) {
      const text = (stack || message).split('\n').slice(0, STACK_LINES).join('\n')
      count.failed.push(
        `${typeof path === 'string' ? `${relative('.', path)}: ` : ''}an error outside all tests: ${text}`,
      )
    }
    if (process.env.TEST_COUNT !== undefined) writeFileSync(process.env.TEST_COUNT, JSON.stringify(count))
  }

  /**
   * @param {import('vitest/node').TestModule} file
   * @param {Count} count
   */
  #add(file, count) {
    const path = relative('.', file.moduleId)
    if (file.errors().length > 0) count.failed.push(path)
    for (const suite of file.children.allSuites())
      if (suite.errors().length > 0) count.failed.push(`${path}: ${suite.fullName}`)
    let unfinished
    for (const test of file.children.allTests()) {
      const { state, errors: [error] = [] } = test.result()
      if (state === 'passed') count.passed++
      else if (state === 'failed') count.failed.push(`${path}: ${test.fullName}\n${reasonOf(error)}`)
      else if (state === 'pending') unfinished ??= test.fullName
      else if (this.#isSelected(test)) count.skipped.push(`${path}: ${test.fullName}`)
    }
    if (unfinished !== undefined) count.failed.push(`${path}: the process ended early, at: ${unfinished}`)
  }

  /** @param {import('vitest/node').TestCase} test */
  #isSelected(test) {
    const { tagsFilter = [], testNamePattern } = this.ctx.config
    // scripts/test.mjs gives each filter as `tag` or `!tag`.
    const hasTags = tagsFilter.every((filter) => test.tags.includes(filter.replace('!', '')) !== filter.startsWith('!'))
    return hasTags && (testNamePattern?.test(test.fullName) ?? true)
  }
}

/**
 * The end of a long log must tell why a test has failed.
 * @param {{ message: string, diff?: string } | undefined} error
 */
function reasonOf(error) {
  const lines = `${error?.message}\n${error?.diff ?? ''}`.split('\n').filter((line) => line.trim() !== '')
  return lines
    .slice(0, REASON_LINES)
    .map((line) => `    ${line.slice(0, 200)}`)
    .join('\n')
}
