/** Lets `age-encryption` use the ChaCha20-Poly1305 of Node for the content of files. Its own is several times slower. */

const IMPORT = 'import { chacha20poly1305 } from "@noble/ciphers/chacha.js";'
/** Bun, and Node in FIPS mode, may lack this cipher. */
const NATIVE = `
import { createCipheriv, createDecipheriv, getCiphers } from 'node:crypto';
import { chacha20poly1305 as portable } from '@noble/ciphers/chacha.js';
const [CIPHER, TAG] = ['chacha20-poly1305', { authTagLength: 16 }];
const native = (key, nonce) => ({
  encrypt(clear) {
    const cipher = createCipheriv(CIPHER, key, nonce, TAG);
    return Buffer.concat([cipher.update(clear), cipher.final(), cipher.getAuthTag()]);
  },
  decrypt(sealed) {
    const cipher = createDecipheriv(CIPHER, key, nonce, TAG).setAuthTag(sealed.subarray(-16));
    const clear = cipher.update(sealed.subarray(0, -16));
    cipher.final();
    return clear;
  },
});
const chacha20poly1305 = getCiphers().includes(CIPHER) ? native : portable;`

/** @type {import('rolldown').Plugin} */
export const nativeCipher = {
  name: 'native-cipher',
  transform: {
    filter: { id: /age-encryption[\\/]dist[\\/]stream\.js$/ },
    handler(code) {
      if (!code.includes(IMPORT)) throw new Error(`age-encryption no longer has the line ${IMPORT}`)
      return code.replace(IMPORT, NATIVE)
    },
  },
}
