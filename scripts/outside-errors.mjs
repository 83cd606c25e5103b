/**
 * A reporter for vitest. It writes the errors outside all tests, such as unhandled rejections, to the file that
 * `OUTSIDE_ERRORS` names, because vitest's own JSON report leaves them out.
 */

import { writeFileSync } from 'node:fs'

/**
 * @typedef {object} OutsideError
 * @property {string | undefined} file the test file that was running
 * @property {string} text
 */

export default class OutsideErrors {
  /**
   * @param {unknown} _files
   * @param {readonly { message: string, stack?: string, VITEST_TEST_PATH?: string }[]} errors
   */
  onTestRunEnd(_files, errors) {
    /** @type {OutsideError[]} */
    const found = errors.map((error) => ({ file: error.VITEST_TEST_PATH, text: error.stack || error.message }))
    if (process.env.OUTSIDE_ERRORS !== undefined) writeFileSync(process.env.OUTSIDE_ERRORS, JSON.stringify(found))
  }
}
