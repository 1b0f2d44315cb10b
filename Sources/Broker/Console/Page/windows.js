// The keys of a windowed table: the key itself, a session's end, and the window's start.

/**
 * How the keys of a topic are windowed. Null if they are not, or if the gateway cannot say.
 * @param {string} topic
 * @returns {Promise<Windowing | null>}
 */
async function windowingOf(topic) {
  if (!hasGateway) return null;
  try {
    const source = (await listSources()).find(s => s.topic === topic && s.isWindowed);
    if (!source) return null;
    const [{ sourceDescription }] = await askCatalog(`DESCRIBE ${sqlName(source.name)};`);
    const key = sourceDescription.fields.find((/** @type {Decoded} */ f) => f.type === 'KEY');
    const isDouble = source.keyFormat === 'KAFKA' && key?.schema.type === 'DOUBLE';
    return { isSession: sourceDescription.windowType === 'SESSION', isDouble };
  } catch {
    return null;
  }
}

/**
 * Takes the window off a message's key, once. A key that is not there in full stays as it is.
 * @param {Message} message
 * @param {Windowing | null} windowing
 */
function splitWindow(message, windowing) {
  if (!windowing || !message.key || message.window) return;
  const bytes = bytesOf(message.key);
  const length = bytes.length - (windowing.isSession ? 16 : 8);
  if (length < 0 || bytes.length < Number(message.key.size)) return;
  const numbers = new DataView(bytes.buffer);
  message.window = {
    start: numbers.getBigInt64(bytes.length - 8),
    end: windowing.isSession ? numbers.getBigInt64(length) : undefined,
  };
  const isDouble = windowing.isDouble && length === 8;
  const data = btoa(isDouble ? String(numbers.getFloat64(0)) : atob(message.key.data).slice(0, length));
  // The registry cannot decode a key that ends with a window, so it is asked again without that.
  if (message.key.decoded || message.framed?.key) message.framed = { ...message.framed, key: data };
  message.key = { size: String(length), data };
}

/** @param {Message} message */
const windowText = ({ window }) =>
  window && [time(window.start), window.end !== undefined && ` – ${time(window.end)}`];
