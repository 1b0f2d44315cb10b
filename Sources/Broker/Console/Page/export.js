// Saving the listed messages to a file.

// The most bytes that the page holds for one file.
const exportLimit = 100e6;

/** @param {Message} message */
const partsOf = message => [message.key, message.value, ...message.headers.flat()].filter(Boolean);
/** @param {Message} message */
const isTruncated = message =>
  message.omittedHeaders > 0 || partsOf(message).some(p => atob(p.data).length < Number(p.size));

/**
 * Reads the messages again, because the list has only their beginnings and no headers.
 * @param {Message[]} listed
 * @param {() => boolean} isWanted
 */
async function readInFull(listed, isWanted) {
  const partitions = await partitionsOf(listed[0].topic);
  /** @type {Map<Message, Message>} */
  const read = new Map();
  let bytes = 0;
  for (const [index, own] of Map.groupBy(listed, m => m.index)) {
    const left = own.sort((a, b) => compare(b.offset, a.offset));
    const to = left[0].offset + 1n;
    while (left.length && isWanted()) {
      const from = left.at(-1).offset;
      const found = await scan(partitions[index], { from, to, mode: 'export' });
      while (left.at(-1)?.offset < BigInt(found.next)) {
        const wanted = left.pop();
        const message = found.messages.find(m => m.offset === wanted.offset);
        if (!message) throw Error(`Offset ${wanted.offset} of ${idOf(wanted)} has been deleted.`);
        read.set(wanted, message);
        for (const part of partsOf(message)) bytes += part.data.length;
      }
      if (bytes > exportLimit) throw Error('That is over 100 MB. Use apus consume --json.');
    }
  }
  return listed.map(message => read.get(message));
}

/** As `apus consume --json` writes it. @param {Part} part */
const exported = part => part && (textOf(part) ?? { base64: part.data });

/** @param {Message} m */
function jsonLine(m) {
  const contents = JSON.stringify({
    key: exported(m.key),
    value: exported(m.value),
    headers: m.headers.map(pair => pair.map(exported)),
    transaction: m.transaction ?? undefined,
    truncated: isTruncated(m) || undefined,
  });
  // JSON.stringify does not write a BigInt.
  const place = `"partition":${m.index},"offset":${m.offset},"timestamp":${m.time}`;
  return `{"topic":${JSON.stringify(m.topic)},${place},${contents.slice(1)}\n`;
}

/**
 * A spreadsheet runs a cell that starts like a formula, so such a cell gets an apostrophe.
 * @param {unknown} value
 */
function csvCell(value) {
  const written = typeof value === 'object' && value ? JSON.stringify(value) : String(value ?? '');
  const isFormula = /^[\t\r\n]|^[\s\p{Cc}\p{Cf}]*[=+\-@＝＋－＠]/u.test(written);
  return `"${isFormula ? "'" : ''}${written.replaceAll('"', '""')}"`;
}

/** @type {Record<string, (m: Message) => unknown>} */
const csvColumns = {
  topic: m => m.topic,
  partition: m => m.index,
  offset: m => m.offset,
  time: m => time(m.time),
  key: m => exported(m.key),
  value: m => exported(m.value),
  headers: m => m.headers.map(pair => pair.map(exported)),
  transaction: m => m.transaction,
  truncated: isTruncated,
};

/** @param {Message[]} messages */
const csvLines = messages =>
  [Object.keys(csvColumns), ...messages.map(m => Object.values(csvColumns).map(cell => cell(m)))]
    .map(row => row.map(csvCell).join(',') + '\r\n');

/** @param {string} name @param {string[]} lines */
function saveFile(name, lines) {
  const href = URL.createObjectURL(new Blob(lines, { type: 'application/octet-stream' }));
  el('a', { href, download: name }).click();
  // The browser may still be asking where to save it.
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

/** @param {string} topic @param {Message[]} listed */
function offerExport(topic, listed) {
  const formats = [new Option('JSON lines', 'jsonl'), new Option('CSV', 'csv')];
  const content = form(
    async ({ format }) => {
      const messages = await readInFull(listed, () => content.isConnected);
      if (!content.isConnected) return;
      // In the order in which they would have to be produced again.
      messages.sort((a, b) => a.index - b.index || compare(a.offset, b.offset));
      const lines = format === 'csv' ? csvLines(messages) : messages.map(jsonLine);
      saveFile(`${topic}.${format}`, lines);
      closeDialog();
    },
    el('label', 'Format', el('select', { name: 'format' }, formats)),
    el('div.bar', el('button.primary', 'Save'), button('Cancel', closeDialog)),
  );
  dialog(`Export ${counted(listed.length, 'message')}`, content);
}
