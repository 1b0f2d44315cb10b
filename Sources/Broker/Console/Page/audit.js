// Who has changed what: the events of the audit topic, newest first.

const auditTopic = '__apus_audit';

/**
 * Such as "set topic orders, retention.ms from 1000 to 10", as `apus audit` says it.
 * @param {AuditChange} change
 */
function changeSentence({ action, type, name, topic, partition, key, from, to }) {
  const subject = [
    [action, type, name].filter(Boolean).join(' '),
    topic != null && `topic ${topic}`,
    partition != null && `partition ${partition}`,
    key,
  ]
    .filter(Boolean)
    .join(', ');
  if (action.endsWith('-acl')) return `${subject}: ${from ?? to}`;
  return subject + (from == null ? '' : ` from ${from}`) + (to == null ? '' : ` to ${to}`);
}

/** @type {Record<string, (event: AuditEvent) => Content>} */
const auditColumns = {
  'Time (UTC).tight.note': e => time(BigInt(Date.parse(e.time))),
  'Principal.who': e => (e.principal ?? '–') + (e.via ? ` via ${e.via}` : ''),
  'Address.tight.wide': e => e.address ?? '–',
  'Client id.who.wide': e => e.clientId ?? '–',
  'Request.tight.wide': e => e.request ?? '–',
  Outcome: e => [
    badge(e.outcome, { success: 'good', denied: 'bad' }[e.outcome] ?? 'warn'),
    e.count > 1 && ` ${counted(e.count, 'time')}`,
  ],
  Changes: e => [
    e.changes.map(c => el('div', changeSentence(c), c.error && [' ', badge(c.error, 'bad')])),
    e.omitted > 0 && note(`and ${count(e.omitted)} more`),
  ],
};

/**
 * The event of a message, or null if it has none. A search brings only a message's beginning.
 * @param {Partition} partition
 * @param {Message} message
 * @returns {Promise<AuditEvent>}
 */
async function auditEventOf(partition, message) {
  const isCut = message.value && bytesOf(message.value).length < Number(message.value.size);
  const range = { from: message.offset, to: message.offset + 1n, mode: 'whole' };
  const [whole] = isCut ? (await scan(partition, range)).messages : [message];
  try {
    const event = JSON.parse(textOf(whole.value));
    event.changes.forEach(changeSentence);
    return Number.isNaN(Date.parse(event.time)) ? null : event;
  } catch {
    return null;
  }
}

/** @param {HTMLElement} view @param {Fields} fields */
async function auditView(view, { search: terms = '' }) {
  const [content, status] = [el('div', loading()), el('p.note', { role: 'status' })];
  const more = el('button', { hidden: true, onclick: () => proceed().catch(report) }, 'Older');
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    const typed = valuesOf(bar).search.trim();
    go(address('audit', typed ? { search: typed } : undefined));
  }
  const bar = el(
    'form.bar',
    { onsubmit },
    searchField('Search: orders  $.principal=User:alice', { name: 'search', value: terms }),
    el('button', 'Search'),
  );
  fill(view, clusterHeading('audit'), bar, content, status, more);

  const { topics } = await metadata([auditTopic]).catch(error => {
    fill(content);
    throw error;
  });
  fill(content);
  if (topics[0].error === unknownTopic) {
    const reason = `There is no ${auditTopic}. The first event creates it, unless it is turned off.`;
    fill(content, el('p.empty', reason));
    return;
  }
  const [partition] = await withBounds(topics.map(check));
  if (partition.end == null) throw Error(`${auditTopic} cannot be read now.`);
  const search = new Search([new BackwardCursor(partition)], terms);
  /** A broker may have stored an event twice. @type {Map<string, AuditEvent>} */
  const events = new Map();

  async function proceed() {
    more.hidden = true;
    fill(status, 'Searching…');
    try {
      await search.proceed(() => view.isConnected);
      for (const event of await forAll(search.found, m => auditEventOf(partition, m))) {
        if (event) events.set(`${event.node} ${event.sequence} ${event.time}`, event);
      }
      search.found = [];
    } finally {
      redraw(content, table([...events.values()], auditColumns, 'No events found.'));
      const state = search.wasCut ? 'paused' : search.hasMore ? 'newest first' : 'that is all';
      fill(status, `${counted(events.size, 'event')} · ${state}`);
      more.hidden = !search.hasMore && !search.found.length;
    }
  }
  await proceed();
}
