/** An application in a folder of its own, which installs the packed file as users do. */

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll } from 'vitest'
import { blocks } from '../guide/blocks.ts'
import { type Ended, endAll, OsProcess, root } from '../process/os-process.ts'

/** The versions with which the recipes run. */
const VERSIONS = {
  '@yarnpkg/cli-dist': '4.19.0',
  bun: '1.5.0',
  deno: '2.9.10',
  esbuild: '0.28.2',
  jest: '30.5.2',
  next: '16.5.3',
  nodemon: '3.1.15',
  pm2: '7.1.5',
  pnpm: '12.31.0',
  react: '19.3.1',
  'react-dom': '19.3.1',
  tsx: '4.23.18',
  vite: '8.4.6',
  webpack: '5.114.6',
  yarn: '1.22.22',
}

/** No tool reports to its makers, or looks for updates. */
const QUIET = {
  DENO_NO_UPDATE_CHECK: '1',
  DO_NOT_TRACK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  NO_COLOR: '1',
  NO_UPDATE_NOTIFIER: '1',
  PM2_DISABLE_VERSION_CHECK: '1',
  PM2_DISCRETE_MODE: '1',
  PNPM_CONFIG_UPDATE_NOTIFIER: 'false',
  YARN_ENABLE_TELEMETRY: '0',
  npm_config_update_notifier: 'false',
}
/** By default, npm waits for a silent registry as long as a test waits for npm, and so it never asks again. */
const OWN = { ...QUIET, npm_config_fetch_timeout: '60000' }
/** The settings of this checkout and of vitest, which the projects of users do not have. */
const FOREIGN = /^(npm_(?!config_(registry|cache)$)|NODE_ENV$|CI$|VITEST|FORCE_COLOR$)/

const RECIPES = ['docs/guide/start/frameworks.md', 'docs/reference/start/tools.md']
export const PROGRAM = blocks('README.md', 'js')[0] ?? ''
/** The program prints its lines, and no warning. */
export const PRINTED = { stdout: 'sent to ann\nvisit 1\n', stderr: '' }

let scratch: string
let packed: string

/** Packs Troupe for the tests of a file, and cleans up after them. */
export function usePackedFile(): void {
  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'troupe-package-'))
    await new Project(root).run(`npm pack --ignore-scripts --pack-destination '${scratch}'`)
    packed = readdirSync(scratch)[0] ?? ''
  })
  afterAll(async () => {
    await endAll()
    rmSync(scratch, { recursive: true, force: true })
  })
}

/** Returns the file of a recipe, whose first line names it. */
export function recipe(file: string): string {
  const found = RECIPES.flatMap((page) => blocks(page, 'js')).find((block) => block.startsWith(`// ${file}\n`))
  if (found === undefined) throw new Error(`no recipe has the file ${file}`)
  return found
}

/** Returns the command of a recipe that begins with these words. */
export function command(start: string): string {
  const found = RECIPES.flatMap((page) => blocks(page, 'sh')).flatMap((block) =>
    block.split('\n').filter((line) => line.startsWith(start)),
  )
  if (found[0] === undefined) throw new Error(`no recipe has the command ${start}`)
  return found[0]
}

export class Project {
  readonly folder: string
  readonly environment: Record<string, string> = {}

  constructor(folder: string) {
    this.folder = folder
  }

  /** Makes a project with the program of the README and the packed file, and installs nothing. */
  static async empty(): Promise<Project> {
    const project = new Project(mkdtempSync(join(scratch, 'project-')))
    project.write('package.json', '{ "private": true }\n').write('app.mjs', PROGRAM)
    await project.run(`cp '../${packed}' .`)
    return project
  }

  /** Makes a project in which npm has installed Troupe and these tools. */
  static async with(...tools: (keyof typeof VERSIONS)[]): Promise<Project> {
    return (await Project.empty()).install(`./${packed}`, ...tools.map((tool) => `${tool}@${VERSIONS[tool]}`))
  }

  /** Makes an application that has these packages, and then adds Troupe. */
  static async beside(...packages: string[]): Promise<Project> {
    const project = await Project.empty()
    await project.install('--ignore-scripts', ...packages)
    return project.install('--strict-peer-deps', `./${packed}`)
  }

  async install(...words: string[]): Promise<this> {
    await this.run(`npm install --prefer-offline --no-audit --no-fund ${words.join(' ')}`)
    return this
  }

  write(file: string, text: string = recipe(file)): this {
    mkdirSync(dirname(join(this.folder, file)), { recursive: true })
    writeFileSync(join(this.folder, file), text)
    return this
  }

  /** Starts a line of the shell, whose processes end together. */
  start(line: string): OsProcess {
    const foreign = Object.keys(process.env).filter((name) => FOREIGN.test(name) && /^\w+$/.test(name))
    const script = `unset _none ${foreign.filter((name) => !(name in OWN)).join(' ')}; cd '${this.folder}' && ${line}`
    const PATH = `${join(this.folder, 'node_modules/.bin')}:${process.env.PATH}`
    return new OsProcess('sh', ['-c', script], { ...OWN, PATH, ...this.environment }, { terminal: true })
  }

  /** Runs a line of the shell, which must succeed. */
  async run(line: string): Promise<Ended> {
    const ended = await this.start(line).ended
    if (ended.code !== 0) throw new Error(`\`${line}\` ended with code ${ended.code}:\n${ended.stdout}${ended.stderr}`)
    return ended
  }

  /** Runs the program of the README on an empty directory. */
  runProgram(line: string): Promise<Ended> {
    rmSync(join(this.folder, 'data'), { recursive: true, force: true })
    return this.run(line)
  }
}
