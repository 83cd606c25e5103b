/** `troupe token`: makes a token for the HTTP API and the console. */

import { defined } from '../../../../base/argument.ts'
import { httpKey } from '../../../../platform/telemetry/http-key.ts'
import { type Claims, makeToken, ownerAt } from '../../../server/access/token.ts'
import { signer } from '../../../telemetry/signer.ts'
import { HELP_FLAG, secretIn } from '../../client/client-command.ts'
import type { Command, Terminal } from '../../line/command.ts'

export const TOKEN_COMMAND: Command = {
  name: 'token',
  summary: 'make a token for the HTTP API and the console',
  parameters: [],
  flags: {
    grant: { value: 'GRANT', help: 'a right of the token; may be repeated; default admin, which is everything' },
    namespace: { value: 'NAME', help: 'the only namespace that the token reaches; default: data without a namespace' },
    for: { value: 'DURATION', help: 'how long the token is valid, such as 90d; default 12h, or for ever with --grant' },
    name: { value: 'NAME', help: 'the name under which the audit lists the actions of this token; default owner' },
    json: { help: 'print JSON' },
    ...HELP_FLAG,
  },
  examples: [
    ['troupe token', 'everything, for 12 hours'],
    ['troupe token --grant read --for 12h', 'look at everything for 12 hours'],
    ["troupe token --grant consume:queue:orders --grant 'write:map:orders/*'", 'for one service'],
    ['troupe token --grant read:cluster', 'for Prometheus'],
    ['troupe token --namespace shop', 'everything of one application, for 12 hours'],
  ],
  notes: [
    `A grant is RIGHT, RIGHT:KIND or RIGHT:KIND:NAME. RIGHT is read, write, consume or admin, which includes the others.
KIND is cluster, map, queue, topic, lock, rate, workflow or entity. NAME may end with *.`,
    `Every node accepts the token, even after a restart and without a quorum. It is signed with a key that follows from
TROUPE_SECRET: set the same one as on the nodes. Without a secret, the key is in the file .troupe-http-key of your home
directory. To revoke tokens before they expire, change the secret on all nodes, or delete the file and restart them.`,
  ],
  run: (line, terminal) => {
    const grants = line.texts('grant')
    const duration = line.milliseconds('for')
    const claims = {
      ...defined({ name: line.text('name') }),
      ...(grants.length === 0 ? ownerAt(Date.now()) : { grants }),
      ...defined({ namespace: line.text('namespace'), until: duration && Date.now() + duration }),
    }
    const token = signedToken(claims, terminal)
    return { json: { token, ...claims }, text: token }
  },
}

/** Makes a token with the key that nodes in this environment have. */
export function signedToken(claims: Claims, terminal: Terminal): string {
  return makeToken(claims, signer(httpKey(secretIn(terminal.environment), (warning) => terminal.printError(warning))))
}
