/** Logs in to a broker by SASL: with a password, or with a token. */

import { timingSafeEqual } from 'node:crypto'
import { type Callback, type Connection, saslOAuthBearer, saslPlain, saslScramSha } from '@platformatic/kafka'
import { saslAuthenticateV2, saslHandshakeV1 } from '@platformatic/kafka/apis'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { failedSecret, type Secret } from '../../shared/secret.ts'
import { type Call, callOf } from './call.ts'
import type { KafkaLogin } from './options.ts'
import { accept, KafkaRefusal } from './refusal.ts'

/** Sends a request over the connection that logs in. */
type Ask = <Answer>(call: Call<Answer>) => Promise<Answer>
type Step = saslAuthenticateV2.SaslAuthenticateResponse

/** The most rounds of a hash that the server may ask for. A billion would keep a thread busy for many minutes. */
const MOST_ROUNDS = 1_000_000
const AUTHENTICATION_FAILED = 58
const AUTHENTICATE = saslAuthenticateV2.api

/** Logs in, and resolves with the milliseconds for which the login is valid. */
export async function logIn(login: KafkaLogin, ask: Ask): Promise<Millis> {
  const mechanism = (login.mechanism ?? 'scram-sha-512').toUpperCase()
  await ask(
    callOf(saslHandshakeV1.api, [mechanism], ({ errorCode, mechanisms }) =>
      accept(errorCode, `the broker offers ${mechanisms.join(', ') || 'no login'}`),
    ),
  )
  const { sessionLifetimeMs } = await prove(login, mechanism, ask)
  return sessionLifetimeMs > 0n ? Number(sessionLifetimeMs) : Number.POSITIVE_INFINITY
}

async function prove(login: KafkaLogin, mechanism: string, ask: Ask): Promise<Step> {
  if ('token' in login) return bearer(await reveal(login.token), login.extensions ?? {}, ask)
  const [{ username }, password] = [login, await reveal(login.password)]
  if (mechanism === 'PLAIN')
    return ask(stepBy((connection, done) => saslPlain.authenticate(AUTHENTICATE, connection, username, password, done)))
  return scram(mechanism === 'SCRAM-SHA-256' ? 'SHA-256' : 'SHA-512', username, password, ask)
}

async function reveal(secret: Secret): Promise<string> {
  const text: unknown = await (async () => (typeof secret === 'function' ? secret() : secret))().catch(failedSecret)
  if (typeof text === 'string') return text
  const message = `the password or token of \`login\` must be a string, got a value of the type ${typeof text}`
  throw new TroupeError('UNAUTHENTICATED', message)
}

async function bearer(token: string, extensions: Readonly<Record<string, string>>, ask: Ask): Promise<Step> {
  const step = await ask(
    stepBy((connection, done) => saslOAuthBearer.authenticate(AUTHENTICATE, connection, token, extensions, done)),
  )
  if (step.authBytes.length === 0) return step
  // By RFC 7628, section 3.2.2, any text is a refusal. The client confirms it, and the server then ends the login.
  await ask(stepOf('\u0001')).catch(() => {})
  throw new KafkaRefusal(AUTHENTICATION_FAILED, `the token is refused: ${step.authBytes.toString('utf8', 0, 500)}`)
}

/**
 * Logs in by SCRAM (RFC 5802), which proves that both sides know the password, and sends it to neither. The client's
 * own exchange escapes only the first comma of a name. Like Kafka, this one does not normalise the password.
 */
async function scram(hash: saslScramSha.ScramAlgorithm, username: string, password: string, ask: Ask): Promise<Step> {
  const algorithm = saslScramSha.ScramAlgorithms[hash]
  const { h, hi, hmac, xor } = saslScramSha.defaultCrypto
  const nonce = saslScramSha.createNonce()
  const first = `n=${username.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`
  const challenge = await ask(stepOf(`n,,${first}`))
  const { r: bothNonces = '', s: salt = '', i: rounds = '0' } = fieldsOf(challenge)
  const isPossible = Number(rounds) >= algorithm.minIterations && Number(rounds) <= MOST_ROUNDS
  if (!bothNonces.startsWith(nonce) || !isPossible) throw untrusted()
  const salted = await hi(algorithm, password, Buffer.from(salt, 'base64'), Number(rounds))
  const clientKey = hmac(algorithm, salted, 'Client Key')
  const last = `c=biws,r=${bothNonces}`
  const all = `${first},${challenge.authBytes.toString()},${last}`
  const proof = xor(clientKey, hmac(algorithm, h(algorithm, clientKey), all))
  const end = await ask(stepOf(`${last},p=${proof.toString('base64')}`))
  const expected = hmac(algorithm, hmac(algorithm, salted, 'Server Key'), all)
  const given = Buffer.from(fieldsOf(end).v ?? '', 'base64')
  if (given.length !== expected.length || !timingSafeEqual(given, expected)) throw untrusted()
  return end
}

function stepOf(message: string): Call<Step> {
  return callOf(AUTHENTICATE, [Buffer.from(message)], accepted)
}

/** Lets a mechanism of the client write the message. */
function stepBy(mechanism: (connection: Connection, done: Callback<Step>) => void): Call<Step> {
  const { key, version } = AUTHENTICATE
  return callOf<[], Step, Step>(Object.assign(mechanism, { key, version }), [], accepted)
}

function accepted(step: Step): Step {
  accept(step.errorCode, step.errorMessage)
  return step
}

function fieldsOf({ authBytes }: Step): Readonly<Record<string, string>> {
  const fields = authBytes.toString().split(',')
  return Object.fromEntries(fields.map((field) => [field.slice(0, 1), field.slice(2)]))
}

function untrusted(): TroupeError {
  return new TroupeError(
    'UNAUTHENTICATED',
    'the server has not proved that it knows the password, so it may not be your Kafka: check `brokers`',
  )
}
