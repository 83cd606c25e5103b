/** The version of Troupe, as in `package.json`, which a bundled application does not have. */
export const VERSION = '0.6.0'
