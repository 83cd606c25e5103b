import { afterEach, expect, test } from 'vitest'
import { CollectorServer } from './collector-server.ts'
import { endAll, freePorts, main, OsProcess, until } from './os-process.ts'

afterEach(endAll)

test.each([
  ['sends its log to the OTLP collector if the variable asks for that', 'console, OTLP', true],
  ['sends no log to the OTLP collector by default', '', false],
])('a node %s', async (_, exporters, isSent) => {
  await using server = await CollectorServer.start()
  const [port] = await freePorts(1)
  const words = ['start', '--node', 'n1', '--listen', `127.0.0.1:${port}`, '--otlp', server.url, '--log-format', 'json']
  const node = new OsProcess(process.execPath, [main, ...words, '--log-level', 'debug'], {
    OTEL_LOGS_EXPORTER: exporters,
  })
  await until(() => node.stderr.includes('"module":"raft"'))
  // A node that stops gives its last export only half a second, which a busy machine misses.
  if (isSent) await until(() => server.received.some(({ body }) => JSON.stringify(body).includes('logRecords')))
  node.kill('SIGTERM')
  await node.ended
  const { level, message, code } = JSON.parse(node.stderr.split('\n').find((line) => line.includes('"raft"')) ?? '')
  const record = {
    timeUnixNano: expect.stringMatching(/^\d{19}$/),
    severityText: level.toUpperCase(),
    body: { stringValue: message },
    attributes: expect.arrayContaining([{ key: 'troupe.code', value: { stringValue: code } }]),
  }
  const logRecords = expect.arrayContaining([expect.objectContaining(record)])
  const first = server.received.find(({ path }) => path === '/v1/logs')
  const expected = {
    resourceLogs: [expect.objectContaining({ scopeLogs: [{ scope: { name: 'troupe' }, logRecords }] })],
  }
  expect(first?.body).toEqual(isSent ? expected : undefined)
})
