extension Page {
    /// The dialogs that change something.
    static let actions: StaticString = #"""
        const isWritable = page.writable === 'true';
        const action = (label, open) => isWritable && button(label, open);
        // A word for a shell. Characters that are invisible, or that copying would change, become bytes.
        function quoted(word) {
          if (/^(?!=)[\w.,:=/@+-]+$/.test(word)) return word;
          if (!/(?! )[\p{Cc}\p{Cf}\p{Z}]/u.test(word))
            return `'${word.replace(/['\\]/g, "'\\$&'")}'`;
          const byte = b => '\\x' + b.toString(16).padStart(2, '0');
          const escape = c => Array.from(new TextEncoder().encode(c), byte).join('');
          return `$'${word.replace(/[^\w .,:=/@+-]/gu, escape)}'`;
        }
        // `apus` would read a name that starts with a dash as an option.
        const named = (kind, name) => (name.startsWith('-') ? `--${kind}=${name}` : name);
        const apus = (...words) => ['apus', ...words.flat()].map(quoted).join(' ');
        const option = (name, value) => (value ? [name, value] : []);
        const positive = { inputMode: 'numeric', pattern: '[1-9][0-9]*' };

        // `command` gives the command line that does the same as `perform`.
        // `perform` returns the address to show next, or null to keep the dialog open.
        function offer(title, verb, fields, command, perform) {
          const line = el('pre');
          let bootstrap = '';
          const content = form(
            async values => {
              const next = await perform(values);
              if (next !== null) go(next);
            },
            fields,
            el('div', el('span.note', 'The same in a shell'), line),
            el(
              'div.bar',
              el(verb === 'Delete' ? 'button.danger' : 'button.primary', verb),
              button('Cancel', closeDialog),
            ),
          );
          function showCommand() {
            // An element for each word, so that no line breaks at a hyphen.
            const text = command(valuesOf(content)) + bootstrap;
            // A shell would cut the name at the NUL, and so name something else.
            if (text.includes('\\x00')) return fill(line, '# A shell cannot pass a NUL character.');
            const words = text.split(/(?<= )/);
            fill(
              line,
              words.map(word => el('span', word)),
            );
          }
          content.addEventListener('input', showCommand);
          showCommand();
          dialog(title, content);
          metadata([])
            .then(({ brokers: [{ host, port }] }) => {
              bootstrap = ' -b ' + quoted(`${host.includes(':') ? `[${host}]` : host}:${port}`);
              showCommand();
            })
            .catch(report);
          return content;
        }

        function createTopic() {
          const optional = { ...positive, placeholder: "the cluster's default" };
          offer(
            'New topic',
            'Create',
            [
              field('Name', 'name', { required: true }),
              field('Partitions', 'count', optional),
              field('Replicas', 'replicas', optional),
            ],
            v =>
              apus(
                'topic',
                'create',
                named('topic', v.name),
                option('--partitions', v.count),
                option('--replication-factor', v.replicas),
              ),
            async v => {
              const topic = { name: v.name, count: v.count || -1, replicas: v.replicas || -1 };
              await kafka('CreateTopics', { topics: [{ ...topic, places: [], settings: [] }] });
              return address('messages', { topic: v.name });
            },
          );
        }

        function addPartitions(name) {
          offer(
            `Add partitions to ${name}`,
            'Add',
            [
              field('Partitions in all', 'count', { ...positive, required: true }),
              note('Keys may then map to different partitions. This cannot be undone.'),
            ],
            v => apus('topic', 'alter', named('topic', name), '--partitions', v.count),
            async v => {
              await kafka('CreatePartitions', { topics: [{ name, count: v.count }] });
              return location.hash;
            },
          );
        }

        function offerDeletion(name, command, remove, next) {
          offer(
            `Delete ${name}`,
            'Delete',
            field('This cannot be undone. Type the name to confirm.', 'name'),
            () => command,
            async v => {
              if (visible(v.name) !== visible(name)) throw Error(`Type ${name} to delete it.`);
              await remove({ names: [name] });
              return address(next);
            },
          );
        }
        const deleteTopic = name =>
          offerDeletion(
            name,
            apus('topic', 'delete', named('topic', name), '--execute'),
            request => kafka('DeleteTopics', request),
            'topics',
          );
        const deleteGroup = ({ name, coordinator }) =>
          offerDeletion(
            name,
            apus('group', 'delete', named('group', name), '--execute'),
            request => kafka('DeleteGroups', request, coordinator),
            'groups',
          );

        function produce(topic) {
          function command({ key, value }) {
            let separator = ':';
            for (let n = 0; (key + separator).indexOf(separator) < key.length; n++)
              separator = `<${n}>`;
            return (
              `printf '%s\\n' ${quoted(key ? key + separator + value : value)} | ` +
              apus('produce', named('topic', topic), option('--key-separator', key && separator))
            );
          }
          offer(
            `Produce to ${topic}`,
            'Produce',
            [field('Key', 'key', { placeholder: 'none' }), field('Value', 'value')],
            command,
            async ({ key, value }) =>
              address('message', {
                topic,
                ...(await call('produce', { topic, key: key || null, value })),
              }),
          );
        }

        function changeSetting(owner, { name, value, meaning }, broker) {
          const whose = [broker == null ? '--topic' : '--broker', owner.name];
          offer(
            name,
            'Save',
            [note(meaning), field('Value (empty: back to the default)', 'value', { value })],
            v =>
              v.value
                ? apus('config', 'set', whose, `${name}=${v.value}`)
                : apus('config', 'unset', whose, name),
            async v => {
              const settings = [{ name, unset: !v.value, value: v.value || null }];
              await kafka('IncrementalAlterConfigs', { owners: [{ ...owner, settings }] }, broker);
              return location.hash;
            },
          )
            .querySelector('input')
            .select();
        }

        // What was typed as the place to move to: the options of `apus`, and a partition's new offset.
        function destination(typed) {
          if (typed === 'earliest') return { words: ['--to-earliest'], offset: p => p.start };
          if (typed === 'latest') return { words: ['--to-latest'], offset: p => p.end };
          if (/^\d+$/.test(typed))
            return { words: ['--to-offset', typed], offset: () => BigInt(typed) };
          if (/^[+-]\d+$/.test(typed)) {
            return {
              words: ['--shift-by', String(BigInt(typed))],
              offset: p => p.offset + BigInt(typed),
            };
          }
          const at = Date.parse(typed);
          if (!/^\d{4}-.*Z$/.test(typed) || !(at >= 0)) return null;
          return {
            words: ['--to-datetime', new Date(at).toJSON()],
            at,
            offset: p => (p.atTime < 0 ? p.end : p.atTime),
          };
        }

        async function planMove(name, { to, topic }) {
          const target = destination(to);
          if (!target)
            throw Error(
              'Enter earliest, latest, an offset, a signed shift, or a time in UTC.',
            );
          const group = await loadGroup(name);
          if (group.state !== 'Empty')
            throw Error('The group has members. Stop its consumers first.');
          const partitions = group.offsets.filter(p => !topic || p.topic === topic);
          if (target.at != null) await addOffsets(partitions, 'atTime', target.at);
          return partitions.map(p => {
            const wanted = target.offset(p);
            if ([wanted, p.start, p.end].includes(undefined))
              throw Error(`${idOf(p)} cannot be read now.`);
            return { ...p, target: smaller(larger(wanted, p.start), p.end) };
          });
        }

        // The first Enter shows the plan. The second one commits exactly what was shown.
        function moveOffsets({ name, topics, coordinator }) {
          const preview = el('div'),
            verb = el('span', 'Preview');
          let plan = null;
          function showPlan(fresh) {
            plan = fresh;
            fill(verb, plan ? 'Move' : 'Preview');
            fill(
              preview,
              plan &&
                table(plan, {
                  Partition: idOf,
                  'Now.number': p => p.offset,
                  'Then.number': p => p.target,
                  'Lag then.number': p => count(p.end - p.target),
                }),
            );
          }
          const scope = topic =>
            !topic
              ? '--all-topics'
              : [
                  '--topic',
                  `${topic}:${topics.find(t => t.name === topic).partitions.map(p => p.index)}`,
                ];
          const content = offer(
            `Move offsets of ${name}`,
            verb,
            [
              field('To', 'to', {
                placeholder: 'earliest, latest, 1200, -100, 2026-05-01T10:30:00Z',
              }),
              el(
                'label',
                'Topic',
                el(
                  'select',
                  { name: 'topic' },
                  new Option('All', ''),
                  topics.map(t => new Option(t.name)),
                ),
              ),
              preview,
            ],
            v =>
              apus(
                'group',
                'reset-offsets',
                named('group', name),
                scope(v.topic),
                destination(v.to)?.words ?? [],
                '--execute',
              ),
            async v => {
              if (!plan) {
                const fresh = await planMove(name, v),
                  now = valuesOf(content);
                if (now.to === v.to && now.topic === v.topic) showPlan(fresh);
                return null;
              }
              const moved = nest(plan, p => ({
                index: p.index,
                offset: p.target,
                epoch: -1,
                note: '',
              }));
              const request = { group: name, generation: -1, member: '', topics: moved };
              flatten((await kafka('OffsetCommit', request, coordinator)).topics).forEach(check);
              return location.hash;
            },
          );
          content.addEventListener('input', () => showPlan(null));
        }
        """#
}
