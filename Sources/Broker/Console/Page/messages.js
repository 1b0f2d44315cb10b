// The list of a topic's messages, and one message.

const outcomes = {
  aborted: 'Its transaction was aborted. Consumers with read_committed skip it.',
  pending: 'Its transaction, or an earlier one, is open. Consumers with read_committed wait.',
};
/** @param {Message} message */
const outcomeBadge = ({ transaction }) =>
  transaction && badge(transaction, transaction === 'aborted' ? 'bad' : 'warn');

/** @type {(schemas: TopicSchemas, isWindowed: boolean) => Record<string, (m: Message) => Content>} */
const messageColumns = (schemas, isWindowed) => ({
  'Time (UTC).wide.tight.note': m => time(m.time),
  'Part.number.tight': m => m.index,
  'Offset.number.tight': m => messageLink(m, m.offset),
  'Key.code.key': m => [schemaBadge(m, 'key', schemas), readable(m.key)],
  ...(isWindowed && { 'Window (UTC).window': windowText }),
  'Value.code.rest': m => [
    m.transaction && [outcomeBadge(m), ' '],
    schemaBadge(m, 'value', schemas),
    readable(m.value),
  ],
});

/**
 * The partitions of a topic, or the one that was typed. Reports those that cannot be read.
 * @param {string} topic
 * @param {string} typed
 */
async function chosenPartitions(topic, typed) {
  const all = await partitionsOf(topic);
  const chosen = all.filter(p => !typed || String(p.index) === typed);
  if (!chosen.length) {
    throw Error(`There is no partition ${typed}. They go from 0 to ${all.length - 1}.`);
  }
  const missing = chosen.filter(p => p.start == null || p.end == null).map(p => p.index);
  if (missing.length) report(Error(`These partitions cannot be read now: ${missing.join(', ')}.`));
  return chosen;
}

/**
 * Moves the `start` of each partition to the place that was typed.
 * @param {Partition[]} partitions
 * @param {string} typed
 */
async function startAt(partitions, typed) {
  if (typed === 'earliest') return;
  const [isOffset, at] = [/^\d+$/.test(typed), parseTime(typed)];
  if (!isOffset && Number.isNaN(at)) {
    throw Error('Start at earliest, an offset, a time (2026-05-01 10:30) or an age (15m).');
  }
  if (!isOffset) await addOffsets(partitions, 'atTime', at);
  for (const p of partitions) {
    const wanted = isOffset ? BigInt(typed) : p.atTime < 0 ? p.end : p.atTime;
    if (wanted === undefined) report(Error(`${idOf(p)} cannot be read now.`));
    p.start = larger(p.start, wanted);
  }
}

/** The fields above the list. @param {Fields} fields @param {Content} live */
function searchForm({ topic, search = '', partition = '', from = '' }, live) {
  /** @param {string} name @param {string} value @param {string} label @param {string} hint */
  const input = (name, value, label, hint) =>
    el(`input.${name}`, { name, value, ariaLabel: label, placeholder: hint, autocomplete: 'off' });
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    const typed = Object.entries(valuesOf(bar)).map(([name, value]) => [name, value.trim()]);
    go(address('messages', { topic, ...Object.fromEntries(typed.filter(([, value]) => value)) }));
  }
  const bar = el(
    'form.bar',
    { onsubmit },
    searchField('Search: text  key:k  header:name=v  $.a.b=3', { name: 'search', value: search }),
    input('partition', partition, 'Partition', 'Partition'),
    input('from', from, 'Start at', 'Start at: offset, time, 15m'),
    el('button', 'Search'),
    live,
  );
  return bar;
}

/** @param {HTMLElement} view @param {Fields} fields */
async function messagesView(view, fields) {
  const { topic, search: terms = '', partition, from } = fields;
  const isWanted = () => view.isConnected;
  const live = el('input', { type: 'checkbox', id: 'live' });
  const [meaning, content, status] = [note(), el('div'), el('p.note', { role: 'status' })];
  const [subjects, caveat] = [note(), el('p.warn')];
  /** @type {TopicSchemas} */
  let schemas = {};
  /** @type {Windowing} */
  let windowing;
  const more = el('button', { hidden: true, onclick: () => run(proceed).catch(report) });
  const save = button('Export', () => offerExport(topic, [...search.found]));
  save.hidden = true;
  /** @type {Search} */
  let search;
  /** Where the search has reached the end of each partition. @type {Map<number, bigint>} */
  const ends = new Map();
  let turn = Promise.resolve();

  /** One piece of work at a time. @param {() => Promise<void>} work */
  const run = work => (turn = turn.catch(() => {}).then(work));
  /** @param {Partition[]} partitions */
  function noteEnds(partitions) {
    for (const p of partitions) ends.set(p.index, p.end ?? ends.get(p.index));
  }

  function draw() {
    if (!from) search.found.sort((a, b) => compare(b.time, a.time));
    for (const message of search.found) splitWindow(message, windowing);
    const columns = messageColumns(schemas, Boolean(windowing));
    redraw(content, table(search.found, columns, 'No messages found.'));
    const { undecoded } = search;
    fill(caveat, undecoded && `Some messages were searched as stored bytes. ${undecoded}`);
    const order = from ? 'oldest first' : 'newest first';
    const state = search.wasCut ? 'paused' : search.hasMore ? order : 'that is all';
    const listed = counted(search.found.length, 'message');
    fill(status, `${listed} · ${size(search.bytes)} read · ${state}`);
    fill(more, search.wasCut ? 'Search on' : from ? 'Newer' : 'Older').hidden = !search.hasMore;
    save.hidden = !search.found.length;
  }
  async function proceed() {
    fill(status, 'Searching…');
    await search.proceed(isWanted).finally(draw);
    await decodeListed();
  }
  async function decodeListed() {
    if (!search.found.some(m => m.framed)) return;
    await decodeMessages(search.found).catch(error => isWanted() && report(error));
    draw();
  }
  async function begin() {
    const understood = terms ? (await call('filter', { search: terms })).terms : [];
    if (understood.length) fill(meaning, `Finds ${understood.join(', and ')}.`);
    const partitions = await chosenPartitions(topic, partition);
    if (from) await startAt(partitions, from);
    noteEnds(partitions);
    const Cursor = from ? ForwardCursor : BackwardCursor;
    search = new Search(partitions.map(p => new Cursor(p)), terms);
    await proceed();
  }
  async function follow() {
    if (!search) return begin();
    const partitions = await chosenPartitions(topic, partition);
    const fresh = new Search(
      partitions.map(p => new BackwardCursor({ ...p, start: larger(ends.get(p.index), p.start) })),
      terms,
    );
    await fresh.proceed(isWanted);
    // Start over at the end rather than show a list with a gap, or one that only grows.
    if (fresh.hasMore || search.found.length > 500) return begin();
    noteEnds(partitions);
    search.undecoded ??= fresh.undecoded;
    search.found.unshift(...fresh.found);
    draw();
    await decodeListed();
  }
  fill(
    view,
    topicHeading(topic, 'messages', save, action('Produce', () => produce(topic))),
    searchForm(fields, !from && el('label', live, ' Live')),
    subjects,
    meaning,
    caveat,
    content,
    status,
    more,
  );
  // A topic that was just created may not have reached this broker yet.
  repeat(view, () => run(follow), 1000, () => live.checked || !search);
  windowingOf(topic).then(found => {
    windowing = found;
    if (!found) return;
    run(async () => {
      if (!search) return;
      draw();
      await decodeListed();
    });
  });
  // The list does not wait for the registry. If that fails, decoding reports it.
  schemas = await topicSchemas(topic).catch(() => ({}));
  fill(subjects, schemaLinks(schemas));
  await run(async () => search && draw());
}

/** @param {HTMLElement} view @param {Fields} fields */
async function messageView(view, { topic, partition, offset }) {
  const title = heading([
    link(topic, 'messages', { topic }),
    ` / ${partition} / ${offset}`,
  ]);
  fill(view, title, loading());
  const p = (await partitionsOf(topic))[Number(partition)];
  if (p?.end == null)
    throw Error(`Partition ${partition} does not exist, or has no leader.`);
  // A group may wait at a transaction's marker, or at an offset that compaction has removed.
  let from = larger(BigInt(offset), p.start);
  /** @type {Message} */
  let message;
  while (!message && from < p.end && view.isConnected) {
    const found = await scan(p, { from, to: p.end, whole: true });
    [message, from] = [found.messages[0], BigInt(found.next)];
  }
  if (!message) return fill(view, title, el('p.empty', 'No message has been written here yet.'));
  const decode = () => decodeMessages([message]).catch(error => view.isConnected && report(error));
  /** @type {TopicSchemas} */
  let schemas = {};
  const draw = () => redraw(view, title.cloneNode(true), messageParts(message, p, offset, schemas));
  await decode();
  draw();
  // The message does not wait for these.
  await Promise.all([
    topicSchemas(topic).then(found => (schemas = found), () => {}).then(draw),
    windowingOf(topic).then(found => {
      splitWindow(message, found);
      return found && decode().then(draw);
    }),
  ]);
}

/**
 * @param {Message} message
 * @param {Partition} p
 * @param {string} offset the one that was asked for
 * @param {TopicSchemas} schemas
 */
function messageParts(message, p, offset, schemas) {
  /** @param {Part} data */
  const sizeNote = data => data && el('span.note', size(Number(data.size)));
  /** @param {string} name @param {Side} side */
  const part = (name, side, data = message[side]) => [
    el('h2', name, ' ', schemaBadge(message, side, schemas), sizeNote(data)),
    detailed(data),
  ];
  return [
    message.offset !== BigInt(offset) &&
      note(`Offset ${offset} has no message. This is the next one.`),
    message.transaction && el('p', outcomeBadge(message), ' ', outcomes[message.transaction]),
    facts({
      Offset: message.offset,
      'Time (UTC)': time(message.time),
      ...(message.window && { 'Window (UTC)': windowText(message) }),
      Next: messageLink(p, message.offset + 1n),
    }),
    note(schemaLinks(schemas)),
    part('Key', 'key'),
    part('Value', 'value'),
    el('h2', 'Headers'),
    table(
      message.headers,
      { 'Name.code': h => readable(h[0]), 'Value.code': h => readable(h[1]) },
      message.omittedHeaders
        ? `Its ${count(message.omittedHeaders)} headers are too many to show. Use apus consume --json.`
        : 'None.',
    ),
  ];
}
