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
    // A partition's first commit is not a burst of reading, so it starts another series.
    const committed = progress.map(p => p.offset).filter(offset => offset !== undefined);
    const read = samplesOf(`read ${committed.length} ${name}`).add(sum(committed));
    redraw(
      view,
      heading(
        name,
        action('Move offsets', () => moveOffsets(group)),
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
        ? note('A share group waits at its first unfinished message. Only unfinished ones are lag.')
        : committed.length < progress.length &&
          note('Without a commit, every message of a partition counts as lag.'),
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
