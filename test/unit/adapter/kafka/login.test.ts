import { expect, test } from 'vitest'
import { KafkaReader, KafkaWriter } from '../../../../src/adapter/kafka/protocol/bytes.ts'
import type { Call } from '../../../../src/adapter/kafka/protocol/call.ts'
import { logIn } from '../../../../src/adapter/kafka/protocol/login.ts'

test('the Kafka driver refuses a server that asks for billions of rounds of the password hash, which would keep the program busy', async () => {
  const ask = async <Answer>({ key, write, read }: Call<Answer>): Promise<Answer> => {
    const request = new KafkaWriter()
    write(request)
    const nonce = /r=([\w-]+)/.exec(request.since(0).toString())?.[1]
    const challenge = Buffer.from(`r=${nonce}x,s=c2FsdA==,i=2000000000`)
    const answer = new KafkaWriter().int16(0)
    if (key === 17) answer.int32(0)
    else answer.text(undefined).blob(challenge).int64(0n)
    return read(new KafkaReader(answer.since(0)))
  }
  const login = logIn({ username: 'ann', password: 'secret' }, ask)
  await expect(login).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
})
