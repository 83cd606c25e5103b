/** Logs in to a broker by SASL: with a password, or with a token. */

import { createHash, createHmac, pbkdf2 as pbkdf2WithCallback, randomBytes, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { failedSecret } from '../../shared/secret.ts'
import type { Call } from './call.ts'
import { accept } from './refusal.ts'

/** The most rounds of a hash that the server may ask for. A billion would keep a thread busy for many minutes. */
const MOST_ROUNDS = 1_000_000

const pbkdf2 = promisify(pbkdf2WithCallback)

/** How the driver logs in to Kafka. */
export type KafkaLogin =
  | {
      /**
       * How the driver proves that it knows the password. Default `'scram-sha-512'`. Brokers read a `'plain'` password
       * as it is, so use `'plain'` with `tls` only.
       */
      readonly mechanism?: 'plain' | 'scram-sha-256' | 'scram-sha-512'
      readonly username: string
      /**
       * The password. A function is called for each new connection, so that it can return a new password when the old
       * one expires.
       */
      readonly password: string | (() => string | Promise<string>)
    }
  | {
      readonly mechanism: 'oauthbearer'
      /** The token. A function is called for each new connection. */
      readonly token: string | (() => string | Promise<string>)
    }

/** Sends a request over the connection that logs in. */
type Ask = <Answer>(call: Call<Answer>) => Promise<Answer>

/** Logs in, and resolves with the milliseconds for which the login is valid. */
export async function logIn(login: KafkaLogin, ask: Ask): Promise<Millis> {
  const { mechanism = 'scram-sha-512' } = login
  await ask(handshake(mechanism.toUpperCase()))
  let validMs: Millis = Number.POSITIVE_INFINITY
  const exchange = async (message: string): Promise<string> => {
    const answer = await ask(authenticate(Buffer.from(message)))
    if (answer.lifetimeMs > 0) validMs = answer.lifetimeMs
    return answer.message
  }
  if ('token' in login) await exchange(`n,,\u0001auth=Bearer ${await reveal(login.token)}\u0001\u0001`)
  else if (mechanism === 'plain') await exchange(`\u0000${login.username}\u0000${await reveal(login.password)}`)
  else
    await scram(
      mechanism === 'scram-sha-256' ? 'sha256' : 'sha512',
      login.username,
      await reveal(login.password),
      exchange,
    )
  return validMs
}

async function reveal(secret: string | (() => string | Promise<string>)): Promise<string> {
  try {
    return typeof secret === 'function' ? await secret() : secret
  } catch (cause) {
    return failedSecret(cause)
  }
}

function handshake(mechanism: string): Call<void> {
  return {
    name: 'SaslHandshake',
    key: 17,
    version: 1,
    write: (out) => out.text(mechanism),
    read(from) {
      const code = from.int16()
      accept(code, `the broker offers ${from.list(() => from.text()).join(', ') || 'no login'}`)
    },
  }
}

function authenticate(message: Buffer): Call<{ readonly message: string; readonly lifetimeMs: Millis }> {
  return {
    name: 'SaslAuthenticate',
    key: 36,
    version: 1,
    write: (out) => out.blob(message),
    read(from) {
      accept(from.int16(), from.text())
      return { message: from.blob().toString(), lifetimeMs: Number(from.int64()) }
    },
  }
}

/** Logs in by SCRAM (RFC 5802), which proves that both sides know the password, and sends it to neither. */
async function scram(
  hash: 'sha256' | 'sha512',
  username: string,
  password: string,
  exchange: (message: string) => Promise<string>,
): Promise<void> {
  const nonce = randomBytes(24).toString('base64url')
  const first = `n=${username.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`
  const challenge = await exchange(`n,,${first}`)
  const { r: bothNonces = '', s: salt = '', i: rounds = '0' } = fieldsOf(challenge)
  const isPossible = Number(rounds) >= 4096 && Number(rounds) <= MOST_ROUNDS
  if (!bothNonces.startsWith(nonce) || !isPossible) throw untrusted()
  const length = hash === 'sha256' ? 32 : 64
  const salted = await pbkdf2(password.normalize('NFKC'), Buffer.from(salt, 'base64'), Number(rounds), length, hash)
  const sign = (key: Buffer, text: string): Buffer => createHmac(hash, key).update(text).digest()
  const clientKey = sign(salted, 'Client Key')
  const last = `c=biws,r=${bothNonces}`
  const all = `${first},${challenge},${last}`
  const signature = sign(createHash(hash).update(clientKey).digest(), all)
  const proof = Buffer.from(clientKey.map((byte, at) => byte ^ (signature[at] ?? 0))).toString('base64')
  const { v: answer = '' } = fieldsOf(await exchange(`${last},p=${proof}`))
  const expected = sign(sign(salted, 'Server Key'), all)
  const given = Buffer.from(answer, 'base64')
  if (given.length !== expected.length || !timingSafeEqual(given, expected)) throw untrusted()
}

function fieldsOf(message: string): Readonly<Record<string, string>> {
  return Object.fromEntries(message.split(',').map((field) => [field.slice(0, 1), field.slice(2)]))
}

function untrusted(): TroupeError {
  return new TroupeError(
    'UNAUTHENTICATED',
    'the server has not proved that it knows the password, so it may not be your Kafka: check `brokers`',
  )
}
