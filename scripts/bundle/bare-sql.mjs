/** Leaves the comments and the indentation of the SQL out of the bundle, like those of the code. */

/** A whole line of comment that has nothing of JavaScript in it: no backtick, `$` or backslash. */
const COMMENT = /^ *-- [^`$\\\n]*\n/gm

/** @type {import('rolldown').Plugin} */
export const bareSql = {
  name: 'bare-sql',
  transform: {
    filter: { id: /adapter[\\/]postgres[\\/]schema[\\/]/ },
    handler: (code) => code.replace(COMMENT, '').replace(/^ +/gm, ''),
  },
}
