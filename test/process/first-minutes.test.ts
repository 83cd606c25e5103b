import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { blocks } from '../guide/blocks.ts'
import { endAll, main, OsProcess, root } from './os-process.ts'

const UNSHARE = ['--map-root-user', '--net', 'sh', '-ec']
const hasNamespaces = spawnSync('unshare', [...UNSHARE, 'ip link set lo up']).status === 0

/** Makes a folder in which programs find the packages, and a network in which the default ports are free. */
async function newMachine() {
  mkdirSync(join(root, 'temp'), { recursive: true })
  const folder = mkdtempSync(join(root, 'temp', 'first-'))
  onTestFinished(() => endAll().then(() => rmSync(folder, { recursive: true, force: true })))
  const holder = new OsProcess('unshare', [...UNSHARE, 'ip link set lo up; echo up; exec sleep 900'])
  await holder.says('up')
  const enter = ['--target', `${holder.pid}`, '--user', '--net', '--preserve-credentials', `--wd=${folder}`, 'env']
  const start = (line: string): OsProcess => {
    const words = line
      .replace(/^npx /, '')
      .split(' ')
      .flatMap((word) => (word === 'troupe' ? [process.execPath, main] : word))
    return new OsProcess('nsenter', [...enter, ...words], { HOME: folder })
  }
  return { folder, start }
}

test.skipIf(!hasNamespaces)(
  'commands without addresses find `troupe start`, and prefer a cluster on the ports of `troupe dev`',
  async () => {
    const { start } = await newMachine()
    expect((await start('troupe status').ended).stderr).toMatch(/7401.*7400/)
    const node = start('troupe start --data-dir data')
    await node.says('listens on')
    for (const line of ['map set users ann first', 'backup copy.troupe'])
      expect(await start(`troupe ${line}`).ended).toMatchObject({ code: 0 })
    const other = start('troupe start --listen 127.0.0.1:7402')
    await other.says('listens on')
    expect(await start('troupe map set users ann second').ended).toMatchObject({ code: 0 })
    await other.end()
    expect((await start('troupe map get users ann').ended).stdout).toBe('first\n')
    expect(node.stderr).not.toMatch(/handshake|refused/i)
  },
)

test.skipIf(!hasNamespaces)(
  'the programs and commands of the guide on Socket.IO work as they are printed',
  async () => {
    const page = 'docs/guide/frameworks/socket-io.md'
    const { folder, start } = await newMachine()
    for (const code of blocks(page, 'js'))
      writeFileSync(join(folder, code.slice('// '.length, code.indexOf('\n'))), code)
    const [_install, ...lines] = blocks(page, 'sh').join('').trim().split('\n')
    const next = async (text: string): Promise<OsProcess> => {
      const started = start(lines.shift() ?? '')
      await started.says(text)
      return started
    }
    await next('listens on')
    const servers = [await next('listens on'), await next('listens on')]
    const [ann, bob] = [await next('Ann is here'), await next('Bob is here')]
    await ann.says('Bob is here')
    expect(await (await next('in the lobby')).ended).toMatchObject({ code: 0, stdout: '2 in the lobby\n' })
    for (const client of [ann, bob]) await client.says('Tea is back')
    for (const server of servers) expect(await server.end('SIGINT')).toMatchObject({ code: 0 })
    expect(lines).toEqual([])
  },
)
