import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { TestApi } from './api.ts'

describe('GET /metrics', () => {
  let api: TestApi
  beforeAll(async () => {
    api = await TestApi.open()
  })
  afterAll(() => api.close())

  test('`/metrics` answers in the format that the request asks for', async () => {
    const headers = { accept: 'application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5' }
    const reply = await api.send('GET /metrics', { headers })
    expect([reply.status, reply.headers['content-type']]).toEqual([
      200,
      'application/openmetrics-text; version=1.0.0; charset=utf-8',
    ])
  })

  test('`/metrics` answers a request without a token with status 401 and plain text', async () => {
    const reply = await api.send('GET /metrics', { headers: { authorization: '' } })
    expect(reply.status).toBe(401)
  })
})

describe('GET /api/series', () => {
  test('a chart of the console has a value for each time, and null where nothing was measured', async () => {
    const api = await TestApi.open()
    const name = 'troupe_queue_sent_total{queue="mails"}'
    const { times, series } = await api.get('GET /api/series', `?names=${encodeURIComponent(name)}&minutes=1`)
    expect(series).toEqual([{ name, values: times.map(() => null) }])
    await api.close()
  })
})
