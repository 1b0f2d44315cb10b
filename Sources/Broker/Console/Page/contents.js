// Keys, values and headers as people read them.

/** @param {Part} part */
const bytesOf = part => Uint8Array.from(atob(part.data), c => c.charCodeAt(0));
/** @param {Uint8Array} bytes */
const hex = bytes => Array.from(bytes, byte => byte.toString(16).padStart(2, '0')).join(' ');

/**
 * The text of a part, or null if it is binary: not UTF-8, or with control characters that text
 * does not have.
 * @param {Part} part
 */
function textOf(part) {
  const bytes = bytesOf(part);
  if (bytes.some(byte => byte < 9)) return null;
  try {
    const decoder = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });
    return decoder.decode(bytes, { stream: bytes.length < Number(part.size) });
  } catch {
    return null;
  }
}

/**
 * What binary data may mean, the likeliest reading first.
 * @param {Uint8Array} bytes
 * @returns {[name: string, value: string][]}
 */
function readings(bytes) {
  const view = new DataView(bytes.buffer);
  /** @type {[string, string][]} */
  const found = [];
  // Kafka's serializers write integers big-endian.
  if (bytes.length === 4) found.push(['int32', String(view.getInt32(0))]);
  if (bytes.length === 8) found.push(['int64', String(view.getBigInt64(0))]);
  // A schema registry's serializers write a zero and the schema's id, which counts up from 1.
  const schema = bytes.length >= 5 && bytes[0] === 0 ? view.getInt32(1) : 0;
  const hasSchema = schema > 0 && schema < 1 << 24;
  if (hasSchema) found.push(['schema id', String(schema)]);
  const runs = utf8.decode(bytes.subarray(hasSchema ? 5 : 0)).match(/[^\p{C}\ufffd]{3,}/gu);
  if (runs) found.push(['text', runs.join(' ')]);
  return found;
}

/** A part in one line. @param {Part} part */
function readable(part) {
  if (!part) return el('i.note', 'null');
  const json = part.decoded?.json;
  if (json != null) return json.length > 300 ? json.slice(0, 300) + '…' : json;
  const bytes = bytesOf(part);
  const rest = bytes.length < Number(part.size) ? '…' : '';
  const decoded = textOf(part);
  if (decoded != null) return decoded + rest;
  const found = readings(bytes);
  const shown = found[0]?.[0].startsWith('int') ? found.slice(0, 1) : found;
  return [
    shown.map(([name, value]) => [name !== 'text' && el('span.note', name, ' '), value, ' ']),
    el(shown.length ? 'span.note' : 'span', `0x ${hex(bytes)}${rest}`),
  ];
}

/** Sixteen bytes a line, with their position and their ASCII letters. @param {Uint8Array} bytes */
function hexDump(bytes) {
  const lines = [];
  for (let position = 0; position < bytes.length; position += 16) {
    const row = bytes.subarray(position, position + 16);
    const letters = String.fromCharCode(...row).replace(/[^ -~]/g, '.');
    lines.push(`${position.toString(16).padStart(6, '0')}  ${hex(row).padEnd(47)}  ${letters}`);
  }
  return lines.join('\n');
}

/**
 * Indents JSON as text. Parsing and printing it would round long numbers.
 * @param {string} content
 */
function indented(content) {
  try {
    JSON.parse(content);
  } catch {
    return content;
  }
  let depth = 0;
  /** @param {number} change */
  const newLine = change => '\n' + '  '.repeat(Math.min((depth += change), 20));
  return content.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, token => {
    if (token === '{' || token === '[') return token + newLine(1);
    if (token === '}' || token === ']') return newLine(-1) + token;
    return token === ',' ? token + newLine(0) : token === ':' ? ': ' : token.trim();
  });
}

/** A part in full. @param {Part} part */
function detailed(part) {
  if (!part) return el('pre', readable(part));
  const [bytes, decoded] = [bytesOf(part), textOf(part)];
  const rest = bytes.length < Number(part.size) && note(`Only ${size(bytes.length)} are shown.`);
  const { json, id, type, reason } = part.decoded ?? {};
  if (json != null) {
    const raw = el('details', el('summary', 'Bytes'), el('pre.dump', hexDump(bytes)));
    return [note(`${schemaType(type)}, schema ${id}`), el('pre', indented(json)), raw];
  }
  const failure = reason && note(`Not decoded: ${reason}`);
  if (decoded != null) return [failure, el('pre', indented(decoded)), rest];
  const dump = el('pre.dump', hexDump(bytes));
  return [failure, facts(Object.fromEntries(readings(bytes))), dump, rest];
}

/** @type {Side[]} */
const sides = ['key', 'value'];

/**
 * Has the schema registry decode the keys and values that name a schema. If it fails, they stay
 * bytes, and a later call tries them again.
 * @param {Message[]} messages
 */
async function decodeMessages(messages) {
  const left = messages.filter(m => m.framed);
  while (left.length) {
    // The console takes requests of up to 1 MiB.
    const batch = left.splice(0, 1);
    let bytes = JSON.stringify(batch[0].framed).length;
    while (left.length && batch.length < pageLength) {
      if ((bytes += JSON.stringify(left[0].framed).length) > 1e6) break;
      batch.push(left.shift());
    }
    const { records } = await call('decode', { records: batch.map(m => m.framed) });
    for (const [index, m] of batch.entries()) {
      for (const side of sides.filter(name => name in m.framed)) {
        m[side].decoded = records[index][side];
        if (!m[side].decoded) m.plain.push(side);
      }
      m.framed = null;
    }
  }
}
