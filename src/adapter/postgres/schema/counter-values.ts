/** Contains the SQL that reads and writes counters: see `contract/convention/counter.ts`. It belongs to version 2. */

export const COUNTER_VALUES: string = `
-- Decodes a stored value. Returns null unless it is a safe integer.
CREATE FUNCTION @.counter_of(value bytea, is_json boolean) RETURNS bigint LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
  size int := octet_length(value) - 2;
  form int;
  bits bigint;
  fraction int;
  exponent int;
  digits bigint;
BEGIN
  IF is_json THEN
    IF size > 30 THEN RETURN NULL; END IF;
    digits := substring(encode(value, 'escape') FROM '^[[:space:]]*(-?[0-9]{1,16})(?:[.]0+)?[[:space:]]*$');
    RETURN CASE WHEN abs(digits) <= ${Number.MAX_SAFE_INTEGER} THEN digits END;
  END IF;
  IF size NOT BETWEEN 0 AND 8 THEN RETURN NULL; END IF;
  IF get_byte(value, 0) <> 1 THEN RETURN NULL; END IF;
  form := get_byte(value, 1);
  IF size = 0 THEN RETURN CASE WHEN form < 64 THEN form WHEN form >= 224 THEN form - 256 END; END IF;
  -- The bytes of the number fill the highest bits, so that its sign is theirs.
  bits := ('x' || encode(substr(value, 3), 'hex'))::bit(64)::bigint;
  IF (form, size) IN ((208, 1), (209, 2), (210, 4)) THEN RETURN bits >> (64 - 8 * size); END IF;
  IF (form, size) IN ((204, 1), (205, 2), (206, 4)) THEN
    RETURN (bits >> (64 - 8 * size)) & ((1::bigint << (8 * size)) - 1);
  END IF;
  IF (form, size) NOT IN ((202, 4), (203, 8)) THEN RETURN NULL; END IF;
  -- IEEE 754: the sign, the exponent with its bias, and the fraction.
  IF bits << 1 = 0 THEN RETURN 0; END IF;
  fraction := CASE size WHEN 8 THEN 52 ELSE 55 END;
  exponent := CASE size WHEN 8 THEN ((bits >> 52) & 2047) - 1023 ELSE ((bits >> 55) & 255) - 127 END;
  IF exponent NOT BETWEEN 0 AND 52 THEN RETURN NULL; END IF;
  digits := (bits & ((1::bigint << fraction) - 1)) | (1::bigint << fraction);
  IF digits & ((1::bigint << (fraction - exponent)) - 1) <> 0 THEN RETURN NULL; END IF;
  RETURN (digits >> (fraction - exponent)) * CASE WHEN bits < 0 THEN -1 ELSE 1 END;
END $$;

CREATE FUNCTION @.counter_bytes(count bigint, is_json boolean) RETURNS bytea LANGUAGE sql STABLE AS $$
  SELECT CASE WHEN is_json THEN convert_to(count::text, 'UTF8') ELSE decode('01cb', 'hex') || float8send(count::float8) END
$$;
`
