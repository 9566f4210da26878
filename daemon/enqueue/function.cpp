// The function rejects whatever it can without a second copy of our parsers or of the members' configuration. The
// import checks everything again, and dead-letters a job that is invalid in another way.
//
// It reads no table, so it can't make an app's serializable transactions conflict with each other.
#include "daemon/enqueue/function.hpp"

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/messages/effects.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::enqueue {
namespace {

constexpr std::string_view function_template = R"sql(
DECLARE
  key_bytes bytea := convert_to(key, 'UTF8');
  -- Otherwise these would get the collation of the arguments, and a case-insensitive one has no regular expressions.
  encoded_key text COLLATE "C" := key;
  field text COLLATE "C";
  setting text COLLATE "C";
  key_slice bigint;
  job_number bigint;
  effect jsonb := jsonb_build_object('send', key, 'path', path);
  content bytea := convert_to(body::text, 'UTF8');
  content_type text := CASE WHEN body IS NOT NULL THEN 'application/json' END;
  kind text;
  fault text;
  seconds numeric;
  is_time boolean;
BEGIN
  IF length(key_bytes) <= {key_bytes} AND encoded_key ~ '[^!-$&-~]' THEN
    SELECT string_agg(CASE WHEN byte BETWEEN 33 AND 126 AND byte <> 37 THEN chr(byte)
                           ELSE '%' || upper(lpad(to_hex(byte), 2, '0')) END, '' ORDER BY i)
      INTO encoded_key FROM generate_series(0, length(key_bytes) - 1) AS i, get_byte(key_bytes, i) AS byte;
  END IF;
  fault := CASE
    WHEN coalesce(key_bytes, '') = '' THEN 'the key cannot be null or empty'
    WHEN greatest(length(key_bytes), length(encoded_key)) > {key_bytes} THEN 'the key is limited to {key_bytes} bytes after percent-encoding'
    WHEN path IS NULL OR path COLLATE "C" !~ '^/[!"$-~]*$' THEN 'the path must be a percent-encoded path, such as /ship?order=7'
    WHEN length(path) > {path_bytes} THEN 'the path is limited to {path_bytes} bytes'
    WHEN jsonb_typeof(options) NOT IN ('object', 'null') THEN 'the options must be a JSON object, such as {"delay": "10m"}'
  END;

  IF fault IS NULL AND jsonb_typeof(options) = 'object' THEN
    FOR field, kind, setting IN SELECT o.key, jsonb_typeof(o.value), o.value #>> '{}' FROM jsonb_each(options) AS o LOOP
      fault := format('the option %L ', field) || CASE
        WHEN field <> ALL (string_to_array('{options}', ', ')) THEN 'does not exist; the options are {options}'
        WHEN kind = 'null' THEN NULL
        WHEN field = 'max_attempts' THEN CASE WHEN setting !~ '^[1-9][0-9]{0,17}$' THEN 'must be a whole number, 1 or more' END
        WHEN kind NOT IN ('string', 'number') THEN 'must be a string'
        WHEN field IN ('text', 'base64') THEN CASE WHEN content IS NOT NULL THEN 'is a second body; pass NULL as the body, and use only one of text and base64' END
        WHEN length(convert_to(setting, 'UTF8')) NOT BETWEEN 1 AND {field_bytes} THEN 'must have 1 to {field_bytes} bytes'
        WHEN setting ~ '[\x01-\x1f\x7f]|^ | $' THEN 'cannot contain control characters, or begin or end with a space'
        WHEN field = 'name' AND setting = '{alarm}' THEN 'cannot be {alarm}, which is reserved for the key''s alarm'
        WHEN field = 'on_dead' AND setting !~ '^/[!"$-~]*$' THEN 'must be a percent-encoded path, such as /refund?order=7'
        WHEN field = 'queue' AND setting !~ '^[!-)+-~]{1,{queue_bytes}}$' THEN 'must be 1 to {queue_bytes} ASCII characters without spaces or *'
        WHEN field = 'queue' AND starts_with(setting, '{own_queues}') THEN 'cannot begin with {own_queues}, which is reserved'
        WHEN field = 'cron' AND options ->> 'every' IS NOT NULL THEN 'cannot be combined with every'
      END;
      EXIT WHEN fault IS NOT NULL;
      CONTINUE WHEN kind = 'null';
      IF field = 'text' THEN
        content := convert_to(setting, 'UTF8');
        content_type := 'text/plain; charset=utf-8';
      ELSIF field = 'base64' THEN
        content := decode(setting, 'base64');
        content_type := 'application/octet-stream';
      ELSIF field IN ('delay', 'every', 'timeout', 'deadline') THEN
        is_time := field IN ('delay', 'deadline') AND setting ~* '^\d{4}-\d\d-\d\d[T ]([01]\d|2[0-3]):\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$';
        BEGIN
          IF is_time THEN
            seconds := extract(epoch FROM setting::timestamptz - clock_timestamp());
          ELSIF setting ~ '^[+-]?({term})+$' THEN
            SELECT sum(term[1]::numeric * CASE term[2] WHEN 'ns' THEN 1e-9 WHEN 'ms' THEN 1e-3 WHEN 's' THEN 1 WHEN 'm' THEN 60
                       WHEN 'h' THEN 3600 WHEN 'd' THEN 86400 WHEN 'w' THEN 604800 WHEN 'y' THEN 31536000 ELSE 1e-6 END)
              INTO seconds FROM regexp_matches(setting, '{term}', 'g') AS term;
            IF setting ~ '^-' THEN seconds := -seconds; END IF;
          ELSIF setting ~ '^[+-]P' THEN
            seconds := extract(epoch FROM substr(setting, 2)::interval) * (left(setting, 1) || '1')::int;
          ELSIF setting = '0' OR setting !~ '^[+-]?[0-9.]*$' THEN
            -- In Python's "-1 day, 23:00:00", the sign applies only to the days.
            seconds := extract(epoch FROM regexp_replace(setting, ', (?=\d+:)', ' +')::interval);
          ELSE
            seconds := NULL;
          END IF;
        EXCEPTION WHEN data_exception THEN
          seconds := NULL;
        END;
        fault := format('the option %L ', field) || CASE
          WHEN seconds IS NULL
            THEN 'must be a duration with a unit, such as 30s' || CASE WHEN field IN ('delay', 'deadline') THEN ', or a time with a zone' ELSE '' END
          WHEN is_time AND field = 'deadline'
            THEN CASE WHEN coalesce(options ->> 'every', options ->> 'cron') IS NOT NULL THEN 'must be a duration if the job recurs' END
          WHEN seconds * 1000 >= {duration_max_ms} THEN 'must be less than 200 years'
          WHEN field = 'every' AND seconds * 1000 < {every_min_ms} THEN 'must be at least {every_min_ms}ms'
          WHEN field = 'deadline' AND seconds <= 0 THEN 'must be positive'
          WHEN field = 'timeout' AND seconds <> 0 AND seconds <= 0.001 THEN 'leaves the handler no time'
        END;
        EXIT WHEN fault IS NOT NULL;
        effect := effect || jsonb_build_object(field, CASE WHEN is_time THEN setting ELSE ceil(greatest(seconds, 0) * 1000) || 'ms' END);
      ELSE
        effect := effect || jsonb_build_object(field, setting);
      END IF;
    END LOOP;
  END IF;

  IF fault IS NULL AND length(content) > {body_bytes} THEN
    fault := 'the body is limited to {body_bytes} bytes; send the ID of a row instead of its contents';
  END IF;
  IF fault IS NOT NULL THEN
    RAISE invalid_parameter_value USING MESSAGE = 'ringside_send: ' || fault;
  END IF;

{slice_block}
  job_number := nextval({schema_text} || '.ringside_enqueued_numbers');
  effect := jsonb_strip_nulls(jsonb_build_object('type', content_type)) || effect;
  -- Unlike VALUES, SELECT makes Citus commit in two phases, and so atomically with the tables on its coordinator.
  INSERT INTO {schema}.ringside_enqueued (key, slice, number, sent_at, effect, body)
    SELECT encoded_key, key_slice, job_number, floor(extract(epoch FROM clock_timestamp()) * 1000),
           convert_to(effect::text, 'UTF8'), coalesce(content, '');
  PERFORM pg_notify('{channel}', key_slice::text);
END
)sql";

// Matches a number and its unit in a duration such as 1h30m, as parse_duration() reads them.
constexpr std::string_view duration_term =
    R"re(((?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]{1,3})?)([mnu\u00b5\u03bc]s|[smhdwy]))re";

// The numbers start at the current time, so that they are unlikely to repeat those of another store. The store finds
// the sequence by its name (store/postgres_functions.hpp).
constexpr std::string_view sequence_sql = R"sql(DO $ringside$ BEGIN
  EXECUTE format('CREATE SEQUENCE IF NOT EXISTS %s.ringside_enqueued_numbers START %s', {schema_text},
                 floor(extract(epoch FROM clock_timestamp()) * 1000000)::bigint);
END $ringside$)sql";

// The fields of the `send` effect, except those that are arguments of the function.
std::string option_names() {
  std::vector<std::string> names;
  for (const api::Option& each : messages::send_syntax().fields)
    if (each.field != "send" && each.field != "path" && each.field != api::json_body.field)
      names.emplace_back(each.field);
  return joined(names, ", ");
}

}  // namespace

store::Function send_function() {
  std::string body(function_template);
  const auto fill_in = [&body](std::string_view from, const std::string& to) {
    for (std::size_t at = body.find(from); at != body.npos; at = body.find(from, at + to.size()))
      body.replace(at, from.size(), to);
  };
  fill_in("{key_bytes}", std::to_string(limits::state_key_bytes));
  fill_in("{path_bytes}", std::to_string(limits::message_target_bytes));
  fill_in("{body_bytes}", std::to_string(limits::message_bytes));
  fill_in("{field_bytes}", std::to_string(limits::message_field_bytes));
  fill_in("{queue_bytes}", std::to_string(limits::queue_name_bytes));
  fill_in("{duration_max_ms}", std::to_string(duration_max.count()));
  fill_in("{every_min_ms}", std::to_string(Millis(limits::message_every_min).count()));
  fill_in("{term}", std::string(duration_term));
  fill_in("{own_queues}", std::string(own_queue_prefix));
  fill_in("{alarm}", std::string(messages::alarm_name));
  fill_in("{options}", option_names());
  fill_in("{slice_block}", slice_block());
  // An interval arrives as text in the caller's IntervalStyle. Only sql_standard reads all styles correctly, because
  // the others take "-1 2:00:00" for -22 hours.
  return {.name = "ringside_send",
          .argument_types = "text, text, jsonb, jsonb",
          .declaration =
              "(key text, path text, body jsonb DEFAULT NULL, options jsonb DEFAULT NULL) RETURNS void"
              " SET IntervalStyle = sql_standard",
          .body = std::move(body),
          .setup = std::string(sequence_sql)};
}

}  // namespace ringside::enqueue
