internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusHealth
internal import ApusPrimitives

/// `apus group describe`: who reads what, and how far behind.
struct GroupDescribe: ClusterCommand {
    static let help = """
        usage: apus group describe GROUP...|--all

        Shows members, assignments, committed offsets, end offsets and lag. In a
        partition that is assigned and has no committed offset, every record is lag.
        A share group's offset is its first unfinished record, and its lag is the
        number of unfinished records, apart from those that are kept or not due. A
        second table has the records that wait or are kept. If the group is stalled,
        the last line says why.
        For a streams group, a second table has each member's tasks.

          $ apus group describe billing

        """

    static let options = [.groupOperand, Option("--all", or: ["--all-groups"])]

    /// nil for all groups.
    private let groups: [String]?

    init(_ options: Options) throws(UsageError) {
        if options.has("--all") {
            try options.expectNoOperands()
            groups = nil
        } else {
            groups = try options.operands("GROUP (or --all)")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var code = ExitCode.success
        let names: [String]
        var shareGroups: Set<ExactString> = []
        if let groups {
            names = groups
        } else {
            let listing = try await session.admin.listGroups()
            for failure in listing.failures { code = code.combined(with: session.say(failure)) }
            names = listing.groups.map(\.id)
            shareGroups = listing.groups.filter(\.isShareGroup).map(\.id).exactSet
        }
        let described = try await session.admin.describe(groups: names)
        var found: [(group: GroupDescription, committed: [TopicPartition: CommittedOffset])] = []
        for name in names {
            // A cluster still lists its share groups after they were switched off.
            if case .failure(.missing)? = described[name], shareGroups.contains(name) {
                session.note("share group \"\(name)\" is gone, or share groups are switched off")
                continue
            }
            guard let group = session.value(of: described[name], &code) else { continue }
            do {
                found.append((group, try await session.admin.offsets(ofGroup: name, group.kind)))
            } catch {
                code = code.combined(with: session.say(error))
            }
        }
        // For all groups at once: a partition without a leader is waited for once.
        let partitions = Set(found.flatMap { GroupProgress.partitions($0.group, $0.committed) })
        let answers = try await session.admin.offsets(of: partitions.sorted(), at: .latest)
        let ends = session.offsets(answers.ofExisting, &code)
        let gone = partitions.subtracting(answers.ofExisting.keys)
        let uncommitted = Set(
            found.flatMap { group, committed in
                GroupProgress.partitions(group, committed).filter {
                    committed[$0] == nil && ends[$0] != nil
                }
            })
        let starts = session.offsets(
            try await session.admin.offsets(of: uncommitted.sorted(), at: .earliest).ofExisting,
            &code)
        // Asked later, so it is lower only where a transaction is open.
        let stable = session.offsets(
            try await session.admin.offsets(of: ends.keys.sorted(), at: .latestStable).ofExisting,
            &code)
        let gaps = try await session.admin.gaps(below: ends)
        let hasShareGroup = found.contains { $0.group.kind == .share }
        let troubles = hasShareGroup ? await session.admin.groupTroubles() : []
        for (number, (group, committed)) in found.enumerated() {
            let trouble = troubles.first {
                group.kind == .share && $0.group.exact == group.id.exact
            }
            let progress = GroupProgress(
                group, committed: committed, starts: starts, ends: ends, gaps: gaps, gone: gone)
            if session.usesJSON {
                writeJSON(progress, committed, stable, trouble, session.output)
            } else {
                if number > 0 { session.output.write("\n") }
                write(progress, session.output)
                writeTasks(of: group, session.output)
                writeBacklogs(committed, session.output)
                writeHeld(progress, stable, session.output)
                if let trouble { session.output.write(trouble.sentence.printable + "\n") }
            }
            noteOffsetsPastEnd(progress, session)
        }
        return code
    }

    /// Such an offset has a lag of zero, so the table alone would look healthy.
    private func noteOffsetsPastEnd(_ progress: GroupProgress, _ session: ClusterSession) {
        for entry in progress.entries {
            guard let offset = entry.committed, let end = entry.end, offset > end else { continue }
            session.note(
                "group \"\(progress.group.id)\": offset \(offset) of \(entry.partition) is past the end, "
                    + "which is \(end), so new records may be skipped; move it with apus group reset-offsets"
            )
        }
    }

    // MARK: A table

    private func write(_ progress: GroupProgress, _ output: Output) {
        let group = progress.group
        let assignor = group.assignor.isEmpty ? "-" : group.assignor
        let name = "group \(group.id)  state \(group.state)  type \(group.kind.rawValue)"
        output.write(name.printable)
        output.write("  assignor \(assignor.printable)  coordinator \(group.coordinator)")
        output.write("  members \(group.members.count)  lag \(progress.lag.text)\n")
        var table = Table(
            ["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "CLIENT", "HOST"],
            rightAligned: [1, 2, 3, 4])
        for entry in progress.entries {
            table.add(
                [
                    entry.partition.topic, "\(entry.partition.partition)",
                    entry.committed.text, entry.end.text, entry.lag.text,
                ] + cells(entry.members.first))
            for member in entry.members.dropFirst() {
                let partition = [entry.partition.topic, "\(entry.partition.partition)"]
                table.add(partition + ["", "", ""] + cells(member))
            }
        }
        for member in progress.idle { table.add(["-", "-", "-", "-", "-"] + cells(member)) }
        if progress.entries.count > 1 {
            table.add(["total", "", "", "", progress.lag.text, "", "", ""])
        }
        table.write(to: output)
    }

    private func writeTasks(of group: GroupDescription, _ output: Output) {
        guard group.kind == .streams, !group.members.isEmpty else { return }
        var table = Table(["MEMBER", "PROCESS", "ACTIVE", "STANDBY"], rightAligned: [])
        for member in group.members {
            guard let tasks = member.tasks else { continue }
            let lists = [tasks.active, tasks.standby].map {
                $0.isEmpty ? "-" : $0.joined(separator: ",")
            }
            table.add([member.id, tasks.process] + lists)
        }
        output.write("\n")
        table.write(to: output)
    }

    private func writeBacklogs(_ committed: [TopicPartition: CommittedOffset], _ output: Output) {
        let all = committed.filter { !$0.value.backlog.isEmpty }.sorted { $0.key < $1.key }
        if all.isEmpty { return }
        var table = Table(
            ["TOPIC", "PARTITION", "WAITING", "NEXT", "KEPT", "KEPT-OFFSETS"],
            rightAligned: [1, 2, 4])
        for (partition, offset) in all {
            let backlog = offset.backlog
            var ranges = backlog.keptOffsets.prefix(10).map {
                $0.lowerBound == $0.upperBound
                    ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)"
            }
            if backlog.keptOffsets.count > ranges.count { ranges.append("...") }
            table.add([
                partition.topic, "\(partition.partition)", "\(backlog.waitingCount)",
                backlog.nextTime.map(UTCTime.text) ?? "-", "\(backlog.keptCount)",
                ranges.isEmpty ? "-" : ranges.joined(separator: ","),
            ])
        }
        output.write("\n")
        table.write(to: output)
    }

    /// Says what part of the lag a consumer of committed records cannot work off.
    private func writeHeld(
        _ progress: GroupProgress, _ stable: [TopicPartition: Offset], _ output: Output
    ) {
        for entry in progress.entries {
            guard let end = entry.end, let held = stable[entry.partition], held < end else {
                continue
            }
            let line =
                "\(entry.partition): an open transaction blocks read_committed consumers at \(held)"
            output.write(line.printable + "\n")
        }
    }

    private func cells(_ member: GroupMember?) -> [String] {
        guard let member else { return ["-", "-", "-"] }
        return [member.instanceID ?? member.id, member.clientID, member.host]
    }

    // MARK: JSON

    private func writeJSON(
        _ progress: GroupProgress, _ committed: [TopicPartition: CommittedOffset],
        _ stable: [TopicPartition: Offset], _ trouble: GroupTrouble?, _ output: Output
    ) {
        let group = progress.group
        var object = JSONObject(output)
        object.add("group", group.id)
        object.add("state", group.state)
        object.add("type", group.kind.rawValue)
        object.add("assignor", group.assignor)
        object.add("epoch", group.epoch.map { Int64($0) })
        object.add("coordinator", Int64(group.coordinator.rawValue))
        object.add("lag", progress.lag)
        if group.kind == .share {
            object.add("stalled", trouble?.isStalled ?? false)
            object.add("trouble", trouble?.reason)
        }
        object.add("members", each: group.members) { member in
            var entry = JSONObject(output)
            entry.add("member", member.id)
            entry.add("instance", member.instanceID)
            entry.add("client", member.clientID)
            entry.add("host", member.host)
            entry.add("partitions", Int64(member.assignment?.count ?? 0))
            if let tasks = member.tasks {
                entry.add("process", tasks.process)
                entry.add("activeTasks", each: tasks.active) { output.writeJSON($0) }
                entry.add("standbyTasks", each: tasks.standby) { output.writeJSON($0) }
            }
            entry.end(line: false)
        }
        object.add("partitions", each: progress.entries) { part in
            var entry = JSONObject(output)
            entry.add("topic", part.partition.topic)
            entry.add("partition", Int64(part.partition.partition.rawValue))
            entry.add("committed", part.committed?.rawValue)
            entry.add("end", part.end?.rawValue)
            entry.add("stable", stable[part.partition]?.rawValue)
            entry.add("lag", part.lag)
            entry.add("member", part.members.first?.id)
            if group.kind == .share {
                entry.add("members", each: part.members) { output.writeJSON($0.id) }
                let backlog = committed[part.partition]?.backlog
                entry.add("waiting", backlog?.waitingCount ?? 0)
                entry.add("nextTime", backlog?.nextTime?.rawValue)
                entry.add("kept", backlog?.keptCount ?? 0)
                entry.add("keptOffsets", each: backlog?.keptOffsets ?? []) { offsets in
                    var range = JSONObject(output)
                    range.add("first", offsets.lowerBound)
                    range.add("last", offsets.upperBound)
                    range.end(line: false)
                }
            }
            entry.end(line: false)
        }
        object.end()
    }
}
