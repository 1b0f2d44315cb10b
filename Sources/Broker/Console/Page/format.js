// Text, numbers and times as people read and write them.

/**
 * Spells out characters that are invisible, or that change the direction of writing.
 * @param {string} text
 */
const visible = text =>
  text.replace(
    /(?![\t\n\r\p{Join_Control}])[\p{Cc}\p{Cf}]/gu,
    c => `\\u{${c.codePointAt(0).toString(16)}}`,
  );

/** @param {number | bigint} number */
const count = number => String(number ?? '–').replace(/\B(?=(\d{3})+$)/g, ',');
/** @param {number | bigint} number @param {string} noun */
const counted = (number, noun) => `${count(number)} ${noun}${Number(number) === 1 ? '' : 's'}`;
/** @param {number | bigint} bytes */
function size(bytes) {
  if (!(bytes >= 0)) return '–';
  const unit = Math.floor((String(bytes).length - 1) / 3);
  return unit
    ? `${(Number(bytes) / 1000 ** unit).toFixed(1)} ${' kMGTPE'[unit]}B`
    : `${bytes} B`;
}
/** @param {bigint} milliseconds */
function time(milliseconds) {
  const written = milliseconds >= 0 && new Date(Number(milliseconds)).toJSON();
  return written ? written.replace('T', ' ').slice(0, -1) : String(milliseconds);
}

/** @param {number | bigint} milliseconds */
function duration(milliseconds) {
  const seconds = Math.max(Number(milliseconds), 0) / 1000;
  if (seconds < 120) return `${seconds.toFixed(1)} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/**
 * Reads a date with an optional time, in UTC unless it names a zone, or an age such as "15m".
 * Returns milliseconds since 1970, or NaN.
 * @param {string} typed
 */
function parseTime(typed) {
  const age = /^-?(\d+)([smhd])$/.exec(typed);
  if (age) {
    const unit = { s: 1e3, m: 60e3, h: 3600e3, d: 86400e3 }[age[2]];
    return Math.max(Date.now() - Number(age[1]) * unit, 0);
  }
  const parts = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:[\d:.]+)(Z|[+-]\d\d:\d\d)?)?$/.exec(typed);
  // Date.parse would move February 30 into March.
  if (!parts || !new Date(parts[1]).toJSON()?.startsWith(parts[1])) return NaN;
  return Math.max(Date.parse(`${parts[1]}T${parts[2] ?? '00:00'}${parts[3] ?? 'Z'}`), 0);
}
