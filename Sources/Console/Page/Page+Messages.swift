extension Page {
    /// Searching a topic, and showing its messages.
    static let messages: StaticString = #"""
        // As `Scan.matchLimit`.
        const pageLength = 50;

        async function scan(p, fields) {
          const { topic, index, leader } = p;
          const found = await call('scan', {
            topic,
            partition: index,
            leader,
            search: '',
            ...fields,
          });
          found.messages = found.messages.map(m => ({
            ...m,
            topic,
            index,
            offset: BigInt(m.offset),
            time: BigInt(m.time),
          }));
          if (found.skipped > 0) {
            report(
              Error(
                `${idOf(p)}: the batch before offset ${found.next} was skipped. ` +
                  'It is damaged, or expands to more than 32 MiB.',
              ),
            );
          }
          return found;
        }

        // Reads one partition backwards. Kafka only reads forwards, so this goes window by window.
        class Cursor {
          // Not handed out yet, the newest last.
          matches = [];
          // The time of the oldest message that has been searched.
          reached = Infinity;
          span = BigInt(pageLength);

          constructor(partition) {
            this.partition = partition;
            this.searchedFrom = partition.end;
          }

          get hasMore() {
            return this.matches.length > 0 || this.searchedFrom > this.partition.start;
          }
          get nextTime() {
            return this.matches.at(-1)?.time ?? this.reached;
          }

          // One request. Returns the number of bytes that it searched.
          async step(search) {
            const to = this.searchedFrom,
              from = larger(this.partition.start, to - this.span);
            const open = (this.window ??= { next: from, matches: [], bytes: 0 });
            const found = await scan(this.partition, { from: open.next, to, search });
            open.next = BigInt(found.next);
            open.matches = [...open.matches, ...found.messages].slice(-pageLength);
            open.bytes += Number(found.bytes);
            if (found.firstTime) open.time ??= BigInt(found.firstTime);
            if (open.next >= to) {
              // A full window may have dropped older matches: go on before the first one kept.
              const first = open.matches.length === pageLength ? open.matches[0] : null;
              this.searchedFrom = first?.offset ?? from;
              this.reached = first?.time ?? open.time ?? this.reached;
              if (!first && open.bytes < 1e6) this.span *= 4n;
              if (open.bytes > 8e6) this.span = this.span / 4n + 1n;
              this.matches = open.matches;
              this.window = null;
            }
            return Number(found.bytes);
          }
        }

        // Merges partitions by time, the newest message first.
        class Search {
          found = [];
          bytes = 0;

          constructor(partitions, terms) {
            this.cursors = partitions.map(p => new Cursor(p));
            this.terms = terms;
          }

          get hasMore() {
            return this.cursors.some(cursor => cursor.hasMore);
          }

          // Adds a page to `found`, or what there is after 5 s or 100 MB.
          async proceed(isWanted) {
            const deadline = performance.now() + 5000,
              byteLimit = this.bytes + 100e6;
            const wanted = this.found.length + pageLength;
            this.wasCut = false;
            while (this.found.length < wanted && isWanted()) {
              const open = this.cursors.filter(c => (this.wasCut ? c.matches.length : c.hasMore));
              if (!open.length) break;
              const newest = open.reduce((a, b) => (b.nextTime > a.nextTime ? b : a));
              if (newest.matches.length) this.found.push(newest.matches.pop());
              else if (performance.now() > deadline || this.bytes >= byteLimit) this.wasCut = true;
              else this.bytes += await newest.step(this.terms);
            }
          }
        }

        // A key, a value or a header: as text if it is UTF-8, else in hexadecimal.
        function readable(part) {
          if (!part) return el('i.note', 'null');
          const bytes = Uint8Array.from(atob(part.data), c => c.charCodeAt(0));
          const isCut = bytes.length < part.size;
          const decoded = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes, {
            stream: isCut,
          });
          const hex = byte => byte.toString(16).padStart(2, '0');
          const isBinary = /[\0-\x08\ufffd]/.test(decoded);
          return (
            (isBinary ? '0x ' + Array.from(bytes, hex).join(' ') : decoded) + (isCut ? '…' : '')
          );
        }

        // Indents JSON as text. Parsing and printing it would round long numbers.
        function indented(content) {
          try {
            JSON.parse(content);
          } catch {
            return content;
          }
          let depth = 0;
          const newLine = change => '\n' + '  '.repeat(Math.min((depth += change), 20));
          return content.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, token => {
            if (token === '{' || token === '[') return token + newLine(1);
            if (token === '}' || token === ']') return newLine(-1) + token;
            return token === ',' ? token + newLine(0) : token === ':' ? ': ' : token.trim();
          });
        }

        const messageColumns = {
          'Time (UTC).wide.tight.note': m => time(m.time),
          'Part.number.tight': m => m.index,
          'Offset.number.tight': m => messageLink(m, m.offset),
          'Key.code.key': m => readable(m.key),
          'Value.code.rest': m => readable(m.value),
        };

        async function messagesView(view, { topic, search: terms = '' }) {
          const isWanted = () => view.isConnected;
          const input = searchField('Search: text  key:k  header:name=v  $.a.b=3', {
            value: terms,
          });
          const live = el('input', { type: 'checkbox', id: 'live' });
          const content = el('div'),
            status = el('p.note', { role: 'status' });
          const more = el('button', { hidden: true, onclick: () => run(older).catch(report) });
          let search,
            ends,
            turn = Promise.resolve();

          // One piece of work at a time.
          const run = work => (turn = turn.catch(() => {}).then(work));

          function draw() {
            search.found.sort((a, b) => compare(b.time, a.time));
            redraw(content, table(search.found, messageColumns, 'No messages found.'));
            const state = search.wasCut
              ? 'paused'
              : search.hasMore
                ? 'newest first'
                : 'that is all';
            fill(
              status,
              `${counted(search.found.length, 'message')} · ${size(search.bytes)} read · ${state}`,
            );
            fill(more, search.wasCut ? 'Search on' : 'Older').hidden = !search.hasMore;
          }
          async function older() {
            fill(status, 'Searching…');
            await search.proceed(isWanted).finally(draw);
          }
          async function load() {
            const partitions = await partitionsOf(topic);
            const missing = partitions
              .filter(p => p.start == null || p.end == null)
              .map(p => p.index);
            if (missing.length)
              report(Error(`These partitions cannot be read now: ${missing.join(', ')}.`));
            return partitions;
          }
          async function begin() {
            const partitions = await load();
            ends = partitions.map(p => p.end);
            search = new Search(partitions, terms);
            await older();
          }
          async function newer() {
            if (!search) return begin();
            const partitions = await load();
            const fresh = new Search(
              partitions.map(p => ({ ...p, start: larger(ends[p.index], p.start) })),
              terms,
            );
            await fresh.proceed(isWanted);
            // Start over at the end rather than show a list with a gap, or one that only grows.
            if (fresh.hasMore || search.found.length > 500) return begin();
            ends = partitions.map(p => p.end ?? ends[p.index]);
            search.found.unshift(...fresh.found);
            draw();
          }
          function onsubmit(event) {
            event.preventDefault();
            go(address('messages', { topic, search: input.value }));
          }
          fill(
            view,
            topicHeading(
              topic,
              'messages',
              action('Produce', () => produce(topic)),
            ),
            el('form.bar', { onsubmit }, input, el('label', live, ' Live')),
            content,
            status,
            more,
          );
          repeat(
            view,
            () => run(newer),
            1000,
            // A topic that was just created may not have reached this broker yet.
            () => live.checked || !search,
          );
        }

        async function messageView(view, { topic, partition, offset }) {
          const title = heading([
            link(topic, 'messages', { topic }),
            ` / ${partition} / ${offset}`,
          ]);
          fill(view, title);
          const p = (await partitionsOf(topic))[Number(partition)];
          if (p?.end == null)
            throw Error(`Partition ${partition} does not exist, or has no leader.`);
          // A group may wait at a transaction's marker, or at an offset that compaction has removed.
          let from = larger(BigInt(offset), p.start),
            message;
          while (!message && from < p.end && view.isConnected) {
            const found = await scan(p, { from, to: p.end, whole: true });
            [message, from] = [found.messages[0], BigInt(found.next)];
          }
          if (!message) return view.append(el('p.empty', 'No message has been written here yet.'));
          const part = (name, data) => [
            el('h2', name, ' ', data && el('span.note', size(data.size))),
            el('pre', indented(readable(data))),
          ];
          fill(
            view,
            title,
            message.offset !== BigInt(offset) &&
              note(`Offset ${offset} has no message. This is the next one.`),
            facts({
              Offset: message.offset,
              'Time (UTC)': time(message.time),
              Next: messageLink(p, message.offset + 1n),
            }),
            part('Key', message.key),
            part('Value', message.value),
            el('h2', 'Headers'),
            table(
              message.headers,
              { 'Name.code': h => readable(h[0]), 'Value.code': h => readable(h[1]) },
              'None.',
            ),
          );
        }
        """#
}
