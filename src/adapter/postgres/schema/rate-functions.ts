/** Contains the SQL of rate limits (see `contract/convention/rate.ts`), and of changed rates of queues. It belongs to version 4. */

export const RATE_FUNCTIONS: string = `
-- Returns the numbers of a state: 'fullAt', 'at', 'whole', 'part', 'units' and 'micros'. Older states have only the first.
CREATE FUNCTION @.rate_state(value bytea, is_json boolean) RETURNS bigint[] LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
  numbers bigint[];
BEGIN
  IF is_json THEN
    numbers := string_to_array(substring(encode(value, 'escape') FROM '^[[]([0-9]{1,16}(?:,[0-9]{1,16}){5})[]]$'), ',');
  ELSIF substr(value, 1, 2) = decode('0196', 'hex') THEN
    FOR at IN 0 .. CASE WHEN octet_length(value) = 56 THEN 5 ELSE 0 END LOOP
      numbers := numbers || @.counter_of(substr(value, 1, 1) || substr(value, 3 + 9 * at, 9), false);
    END LOOP;
  END IF;
  RETURN coalesce(numbers, ARRAY[@.counter_of(value, is_json)]);
END $$;

CREATE FUNCTION @.rate_bytes(numbers bigint[], is_json boolean) RETURNS bytea LANGUAGE plpgsql STABLE AS $$
DECLARE
  value bytea := decode('0196', 'hex');
  number bigint;
BEGIN
  IF is_json THEN RETURN convert_to('[' || array_to_string(numbers, ',') || ']', 'UTF8'); END IF;
  FOREACH number IN ARRAY numbers LOOP value := value || substr(@.counter_bytes(number, false), 2); END LOOP;
  RETURN value;
END $$;

-- Returns the used units before a request, and the next state; null if the key stays as it is. A unit has 'micros' ticks.
CREATE FUNCTION @.take_units(
  state bigint[], moment bigint, units bigint, micros bigint, burst bigint, cost bigint,
  OUT whole bigint, OUT part bigint, OUT next bigint[]
) LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
  step bigint := (micros + units - 1) / units;
  most numeric := burst::numeric * micros;
  is_current boolean := coalesce(state[5] = units AND state[6] = micros AND state[2] <= moment, false);
  ticks numeric := state[3]::numeric * state[6] + state[4];
  debt bigint := greatest(0, state[1] - moment);
  used numeric;
BEGIN
  IF is_current THEN
    ticks := greatest(0, least(ticks, most) - (moment - state[2])::numeric * units);
  ELSIF ticks >= 0 AND state[6] > 0 THEN
    ticks := div(greatest(0, ticks - greatest(0, moment - state[2])::numeric * state[5]) * micros, state[6]);
  ELSE
    ticks := (debt / step)::numeric * micros + debt % step * units;
  END IF;
  used := least(ticks, most);
  whole := div(used, micros);
  part := used % micros;
  IF used + cost::numeric * micros <= most THEN ticks := used + cost::numeric * micros;
  ELSIF is_current THEN RETURN; END IF;
  used := least(ticks, most);
  next := ARRAY[
    moment + div(used, micros) * step + div(used % micros + units - 1, units), moment, div(ticks, micros), ticks % micros,
    units, micros
  ];
END $$;
`
