import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { parseOptions } from '../../src/api/runtime/options.ts'
import { parseCommandLine } from '../../src/tool/cli/line/command-line.ts'
import { findCommand } from '../../src/tool/cli/line/find-command.ts'
import { COMMANDS } from '../../src/tool/cli/run.ts'

const textOf = (name: string) =>
  readFileSync(fileURLToPath(new URL(`../../examples/deploy/${name}`, import.meta.url)), 'utf8')

/** Returns the first group of a pattern that must match. */
function found(text: string, pattern: RegExp): string {
  expect(text).toMatch(pattern)
  return pattern.exec(text)?.[1] ?? ''
}

const dockerfile = textOf('../../Dockerfile').replaceAll('\\\n', '')
/** The variables that the image sets. */
const IMAGE: Readonly<Record<string, string>> = Object.fromEntries(
  Array.from(found(dockerfile, /^ENV (.+)/m).matchAll(/(TROUPE_\w+)=(\S+)/g), ([, name, value]) => [name, value]),
)
const SECRET = { TROUPE_SECRET: 'x'.repeat(64) }
/** `troupe start` ignores this variable. */
const NO_CLIENT = { TROUPE_CONNECT: undefined }

/** The `troupe` commands that a file recommends in its comments. Throws if one of them is not valid. */
function commandsIn(text: string) {
  return Array.from(text.matchAll(/^# .* exec .*? troupe ([^#\n]+)/gm), ([, words = '']) => {
    const { command, rest } = findCommand(COMMANDS, words.trim().split(' '))
    return { command, line: parseCommandLine(command, rest) }
  })
}

test('the image runs `troupe start` without a shell, and as a user who owns the volume with the data', () => {
  const { dataDir } = parseOptions({}, { ...IMAGE, ...SECRET, ...NO_CLIENT })
  const [user, group] = found(dockerfile, /^USER ([1-9]\d*:\d+)$/m).split(':')
  expect(dockerfile).toMatch(/^ENTRYPOINT \["troupe"\]\nCMD \["start"\]$/m)
  expect(dockerfile).toMatch(
    new RegExp(`^RUN install -d -o ${user} -g ${group} ${dataDir}$.*^VOLUME ${dataDir}$`, 'ms'),
  )
  expect(dockerfile).toMatch(/^ENV .* NODE_ENV=production /m)
  const { scripts } = JSON.parse(textOf('../../package.json'))
  expect(scripts).toHaveProperty([found(dockerfile, /npm run (\S+)/)])
})

test('the health check, the commands and the exposed ports of the image are those of its node', () => {
  const { listen, http } = parseOptions({}, { ...IMAGE, ...SECRET, ...NO_CLIENT })
  expect(dockerfile).toContain(`EXPOSE ${listen?.port} ${http?.port}\n`)
  expect(dockerfile).toContain(`fetch('http://127.0.0.1:${http?.port}/live')`)
  expect(IMAGE.TROUPE_CONNECT).toBe(`127.0.0.1:${listen?.port}`)
})

test('in the file for Docker Compose all settings are valid, and each node has its own name, address and volume', () => {
  const text = textOf('compose.yaml')
  const shared = Array.from(text.matchAll(/^ {2}(TROUPE_\w+): (.+)$/gm), ([, name, value]) => [name, value])
  const services = found(text, /\nservices:\n([\s\S]+)\nvolumes:/)
    .split(/^ {2}(?=\w)/m)
    .slice(1)
  const names = services.map((service) => found(service, /^(\w+):/))
  expect(names).toHaveLength(3)
  for (const [at, service] of services.entries()) {
    const name = names[at]
    const own = Array.from(service.matchAll(/(TROUPE_\w+): "?([\w:]+)/g), ([, variable, value]) => [variable, value])
    const settings = parseOptions({}, { ...IMAGE, ...Object.fromEntries([...shared, ...own]), ...SECRET, ...NO_CLIENT })
    const port = settings.listen?.port
    expect(settings).toMatchObject({
      node: name,
      advertise: { host: name, port },
      join: names.map((host) => ({ host, port })),
    })
    for (const part of ['<<: *node', '<<: *environment', `volumes: ["${name}:${settings.dataDir}"]`])
      expect(service).toContain(part)
    expect(found(text, /\nvolumes:\n([\s\S]+)/)).toContain(`  ${name}:`)
  }
  const http = IMAGE.TROUPE_HTTP?.split(':')[1]
  expect(text).toContain(`ports: ["127.0.0.1:${http}:${http}"]`)
  expect(text).toMatch(/TROUPE_SECRET: \$\{TROUPE_SECRET:\?/)
  expect(textOf(`${found(text, /^ {2}build: (.+)/m)}/Dockerfile`)).toContain('ENTRYPOINT')
  expect(commandsIn(text).map(({ command }) => command.name)).toEqual(['status', 'token'])
})

test('the systemd unit has only valid settings, and restarts a failed service any number of times', () => {
  const text = textOf('troupe.service')
  const given = Array.from(text.matchAll(/^(?:# +|Environment=)(TROUPE_\w+)=(.+)$/gm), ([, name = '', value = '']) => [
    name,
    name === 'TROUPE_SECRET' ? 'x'.repeat(64) : value,
  ])
  expect(parseOptions({}, Object.fromEntries(given))).toMatchObject({ node: 'n1', dataDir: '/var/lib/troupe' })
  expect(text).toContain('StartLimitIntervalSec=0')
  expect(text).toContain('Type=exec')
})
