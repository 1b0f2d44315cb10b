// The list of groups, and one group.

/** What the last health check found about a group. @param {Group} group */
const troubleOf = ({ name }) => lastFindings.find(finding => finding.subject === `Group ${name}`);

/** @param {Group} group */
function groupState(group) {
  const trouble = troubleOf(group);
  return [
    badge(group.state, { Stable: 'good', Empty: 'note' }[group.state] ?? 'warn'),
    trouble && [' ', badge(trouble.label, trouble.severity === 'problem' ? 'bad' : 'warn')],
  ];
}

/** @param {Group} group @param {Progress} p */
const whyNoOffset = (group, p) =>
  p.isUnknown ? 'not known' : isShare(group) ? 'not started' : 'no commit';

/** Such as "orders: 0, 2; payments: 1". @param {Partition[]} partitions */
const partitionList = partitions =>
  nest(partitions, p => p.index)
    .map(t => `${t.name}: ${t.partitions.sort(compare).join(', ')}`)
    .join('; ');

/** Such as "0_1, 1_0". @param {Tasks[]} tasks */
const taskList = tasks =>
  tasks.flatMap(t => t.partitions.map(index => `${t.subtopology}_${index}`)).join(', ') || '–';

/**
 * With a topic: the groups that read it, and their lag in it.
 * @param {HTMLElement} view
 * @param {Fields} fields
 */
function groupsView(view, { topic }) {
  /** @type {Record<string, (group: Group) => Content>} */
  const columns = {
    Group: g => [
      link(g.name, 'group', { name: g.name }),
      isShare(g) && [' ', badge('share', 'note')],
      isStreams(g) && [' ', badge('streams', 'note')],
    ],
    State: groupState,
    'Topics.wide.key': g => [...new Set(g.progress.map(p => p.topic))].join(', '),
    'Lag.number': g => count(g.lag),
    'Trend.number': g => trend(g.lags),
  };
  const list = listing('group', columns);
  fill(view, topic ? topicHeading(topic, 'groups') : heading('Groups'), list.parts);
  repeat(view, async () => {
    const { groups, gap } = await loadGroups({ topic });
    await list.update(groups, gap);
  });
}

/** @param {HTMLElement} view @param {Fields} fields */
function groupView(view, { name }) {
  fill(view, heading(name), loading());
  repeat(view, async () => {
    const group = await loadGroup(name);
    const { progress, members } = group;
    const held = progress.filter(p => p.waiting || p.kept);
    // A partition's first commit is not a burst of reading, so it starts another series.
    const committed = progress.map(p => p.offset).filter(offset => offset !== undefined);
    const read = samplesOf(`read ${committed.length} ${name}`).add(sum(committed));
    redraw(
      view,
      heading(
        name,
        action('Move offsets', () => moveOffsets(group)),
        isShare(group) && action('Send failed again', () => resend(group)),
        action('Delete group', () => deleteGroup(group)),
      ),
      facts({
        State: groupState(group),
        Lag: count(group.lag),
        Trend: trend(group.lags),
        Committed: rate(read),
        Protocol: group.type,
        Coordinator: group.coordinator,
      }),
      troubleOf(group) && note(troubleOf(group).sentence),
      table(
        progress,
        {
          Partition: idOf,
          'Waits at.number': p =>
            p.offset === undefined
              ? badge(whyNoOffset(group, p), 'warn')
              : messageLink(p, p.offset),
          'End.number': p => p.end ?? '–',
          'Lag.number': p => count(p.lag),
          'Member.code.member.wide': p =>
            p.readers > 1 ? `${p.readers} members` : p.member?.instance ?? p.member?.id ?? '–',
          ...isWritable && {
            'Actions.tight': p => rowAction('Move', idOf(p), () => moveOffsets(group, p)),
          },
        },
        'No committed offsets.',
      ),
      isShare(group)
        ? note('A share group waits at its first unfinished message. Only unfinished ones are lag, unless they are kept or not due.')
        : committed.length < progress.length &&
          note('Without a commit, every message of a partition counts as lag.'),
      held.length > 0 && [
        el('h2', 'Waiting and kept messages'),
        table(held, {
          Partition: idOf,
          'Waiting.number': p => count(p.waiting ?? 0),
          Next: p => (p.waiting ? time(p.next) : '–'),
          'Kept.number': p => count(p.kept ?? 0),
          'Kept offsets': p =>
            p.keptOffsets?.slice(0, 40).map((offset, at, all) =>
              at % 2
                ? [offset > all[at - 1] && ['–', messageLink(p, offset)], ' ']
                : messageLink(p, offset)),
        }),
      ],
      el('h2', 'Members'),
      table(
        members ?? [],
        {
          'Member.code': m => m.instance ?? m.id,
          Client: m => m.client,
          'Host.wide': m => m.host,
          Partitions: m => partitionList(m.assigned) || '–',
          ...isStreams(group) && {
            'Active tasks': m => taskList(m.has.active),
            'Standby tasks': m => taskList(m.has.standby),
          },
        },
        members ? 'None.' : 'The members are not known.',
      ),
    );
  });
}

/** Sends kept messages and dead letters again, as `apus group resend` does. @param {Group} group */
function resend({ name }) {
  const result = el('p', 'Kept messages and dead letters go to this share group again.');
  offer(`Send failed messages of ${name} again`, 'Send', result,
    () => apus('group', 'resend', named('group', name)),
    async () => {
      const { progress } = await loadGroup(name);
      let [sent, skipped] = [0n, ''];
      /** @param {Partition} p @param {object} request */
      async function send(p, request) {
        const response =
          await kafka('ResendShareRecords', { ...p, group: name, ...request }, p.leader);
        sent += response.count;
        if (response.skipped) skipped = ` Some were skipped, such as ${response.reason}.`;
        fill(result, `${counted(sent, 'message')} sent again.${skipped}`);
        return response;
      }
      fill(result, '0 messages sent again.');
      for (const p of progress) if (p.kept) await send(p, { last: -1, targets: [] });
      const owners = [{ type: 32, name, keys: ['errors.deadletterqueue.topic.name'] }];
      const { results } = await kafka('DescribeConfigs', { owners });
      const topic = results[0].settings[0]?.value?.trim();
      const targets = [...new Set(progress.map(p => p.topic))];
      if (!topic || !targets.length) return null;
      const memory = `${name}.resent`;
      const { found: [known], gap } = await askCoordinators('__consumer_offsets', async id => {
        const { groups: [group] } = await kafka('OffsetFetch', { groups: [{ name: memory }] }, id);
        // 16 is NOT_COORDINATOR.
        return group.error === 16 ? [] : [{ id, offsets: flatten(check(group).topics) }];
      });
      if (!known) throw Error(`The group ${memory} cannot be read now: ${gap}.`);
      for (const p of flatten((await metadata([topic])).topics.map(check))) {
        let first = larger(known.offsets.find(o => idOf(o) === idOf(p))?.offset ?? 0n, 0n);
        for (let last = -1n; last < 0 || first <= last;) {
          const { next, end } = await send(p, { action: 2, first, last, targets });
          if (next <= first) break;
          [first, last] = [next, end - 1n];
          const topics = nest([p], () => ({ index: p.index, offset: next, epoch: -1, note: '' }));
          const request = { group: memory, generation: -1, member: '', topics };
          flatten((await kafka('OffsetCommit', request, known.id)).topics).forEach(check);
        }
      }
      return null;
    });
}
