/**
 * Contains the settings of SQL functions whose plans PostgreSQL keeps. A plan that was made while a table was small
 * would otherwise read the whole table later.
 */
export const PLANS =
  'SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off SET plan_cache_mode = force_generic_plan'
