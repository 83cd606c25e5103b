import { Writer } from '@platformatic/kafka'
import { expect, test } from 'vitest'
import { kafka } from '../../../../src/adapter/kafka/kafka.ts'
import { logIn } from '../../../../src/adapter/kafka/protocol/login.ts'
import type { KafkaLogin } from '../../../../src/adapter/kafka/protocol/options.ts'
import { answered } from './answer.ts'

const HANDSHAKE = 17

/** Logs in to a server that answers each message without an error code. */
function logInTo(respond: (message: string) => string, login: KafkaLogin): Promise<number> {
  return logIn(login, (call) =>
    answered(call, (request) => {
      const out = Writer.create().appendInt16(0)
      if (call.key === HANDSHAKE) return out.appendInt32(0)
      const answer = Buffer.from(respond(request.readBytes().toString()))
      return out.appendString(null).appendBytes(answer).appendInt64(0n).appendTaggedFields()
    }),
  )
}

const ANN = { username: 'ann', password: 'secret' }
const challenge = (rounds: number) => (message: string) =>
  `r=${/r=([\w-]+)/.exec(message)?.[1]}x,s=c2FsdA==,i=${rounds}`

test('the Kafka driver refuses a server that asks for billions of rounds of the password hash, which would keep the program busy', async () => {
  await expect(logInTo(challenge(2_000_000_000), ANN)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
})

test('the Kafka driver refuses a server that does not prove that it knows the password', async () => {
  await expect(logInTo(challenge(4096), ANN)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
})

test('a login to Kafka escapes each comma and each equals sign of the name', async () => {
  const messages: string[] = []
  await logInTo((message) => `${messages.push(message)}`, { ...ANN, username: 'CN=a,b,c' }).catch(() => {})
  expect(messages[0]).toMatch(/^n,,n=CN=3Da=2Cb=2Cc,r=/)
})

test('a login to Kafka fails if the server answers the token with a text', async () => {
  const login = { mechanism: 'oauthbearer', token: 'abc' } as const
  await expect(logInTo(() => '', login)).resolves.toBe(Number.POSITIVE_INFINITY)
  const refused = logInTo(() => '{"status":"insufficient_scope"}', login)
  await expect(refused).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' })
})

test('a function for the token of Kafka that returns an object fails with an error that does not show it', async () => {
  const login = logInTo(() => '', { mechanism: 'oauthbearer', token: () => ({ token: 'abc' }) as never })
  const message = expect.stringMatching(/must be a string, got a value of the type object$/)
  await expect(login).rejects.toMatchObject({ code: 'UNAUTHENTICATED', message })
})

test.each([{ auth: 'x' }, { extension_logicalCluster: 'x' }, { pool: 'a\u0001b' }, { pool: undefined }, 'a=b'])(
  'the Kafka driver refuses the extensions %j of a token',
  (extensions) => {
    const login = { mechanism: 'oauthbearer', token: 'abc', extensions: extensions as never } as const
    expect(() => kafka({ brokers: '127.0.0.1:1', login })).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
    )
  },
)
