/** Runs Node and npm as a user would, without the settings that `npm run` passes on from this checkout. */

import { execFile } from 'node:child_process'

const OF_THIS_CHECKOUT = /^(TROUPE_|FORCE_COLOR$|npm_(?!config_(registry|cache|userconfig)$))/

/** @typedef {Promise<{ stdout: string, stderr: string }>} Output */
/** @typedef {(folder: string, words: string[], environment?: NodeJS.ProcessEnv) => Output} Run */

/** @type {Run} */
export const node = (folder, words, environment) => run(process.execPath, folder, words, environment)

/** @type {Run} */
export const npm = (folder, words, environment) => {
  // On Windows, npm is a shell script. If npm started this process, `npm_execpath` names its JavaScript file.
  const script = process.env.npm_execpath
  const all = ['--no-update-notifier', ...words]
  return script?.endsWith('.js') ? node(folder, [script, ...all], environment) : run('npm', folder, all, environment)
}

/**
 * Rejects with the whole output if the program fails.
 * @param {string} program
 * @param {string} cwd
 * @param {string[]} words
 * @param {NodeJS.ProcessEnv} [environment]
 * @returns {Output}
 */
function run(program, cwd, words, environment = process.env) {
  const env = Object.fromEntries(Object.entries(environment).filter(([name]) => !OF_THIS_CHECKOUT.test(name)))
  return new Promise((resolve, reject) => {
    execFile(program, words, { cwd, env }, (error, stdout, stderr) => {
      if (error) reject(new Error(error.message + stdout))
      else resolve({ stdout, stderr })
    })
  })
}
