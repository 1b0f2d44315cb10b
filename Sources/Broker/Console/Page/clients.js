// The busiest clients of all brokers.

/** @param {HTMLElement} view */
function clientsView(view) {
  /** @type {Record<string, (c: Decoded) => Content>} */
  const columns = {
    'Principal.who': c => c.principal ?? '(others)',
    'Client id': c => c.id ?? '(others)',
    'Address.tight.wide': c => c.address,
    'Software.wide': c => c.software,
    'Requests/s.number.tight': c => count(c.requests),
    'In/s.number.tight.wide': c => size(c.bytesIn),
    'Out/s.number.tight.wide': c => size(c.bytesOut),
    'Errors/s.number.tight.wide': c => count(c.errors),
    'Throttled.number.tight.wide': c => `${c.throttled} %`,
    Signs: c => el('span.warn', c.signs),
  };
  const list = listing('client', columns, { isFolded: c => c.isNode });
  const hint = note('Over the last 15 to 30 s. Filter by "node" to see the nodes too.');
  fill(view, clusterHeading('clients'), list.parts, hint);
  repeat(view, async () => {
    const { clients, gap } = await call('clients');
    for (const c of clients) c.name = [c.principal, c.id, c.address, c.software, c.signs, c.isNode ? 'node' : ''].join(' ');
    await list.update(clients, gap);
  });
}
