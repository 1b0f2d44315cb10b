internal import ApusPrimitives

/// The rounds of a node that belongs to a cluster. Each function returns the round's writes.
extension MeetingMachine {
    /// A deposed controller may take `/controller` back a few times before it notices.
    private static let takeoverLimit = 10

    mutating func attend(_ survey: Survey) -> [ZooKeeperRequest] {
        guard let clusterID = own.clusterID else { return [] }
        let record = survey.record ?? ClusterRecord(id: clusterID, founders: [])
        guard record.id.exact == clusterID.exact else {
            let brokers = record.members.prefix(10).map { "\($0.id)" }.joined(separator: ", ")
            object(
                "this broker belongs to cluster \(clusterID), but ZooKeeper at \(settings.name) names cluster "
                    + "\(record.id), of broker \(brokers). To join that one, empty this broker's log "
                    + "directories. To keep this one, stop the other's brokers, delete \(paths.record) in "
                    + "ZooKeeper and start this cluster; then the others can join it with empty log directories"
            )
            return []
        }
        // First of all, so that no empty node founds another cluster.
        if survey.record == nil { return storing(record.with(own.member), survey) }
        let others = survey.entries.filter {
            $0.clusterID?.exact == clusterID.exact && $0.member.id != own.member.id
        }.map(\.member)
        if exchange(&peers, with: others) != others { effects.append(.met(others)) }
        if let writes = claimEntry(survey) { return writes }
        if record.with(own.member) != record { return storing(record.with(own.member), survey) }
        if question != nil { decide(.admitted) }
        guard let listing else { return [] }
        let path = paths.broker(own.member.id)
        if survey[path]?.owner != sessionID { return replacement(of: path, listing.data, survey) }
        return showController(survey)
    }

    /// Refuses the start, or logs an error if the node runs.
    mutating func object(_ problem: String) {
        if question == nil { log(.error, problem) } else { decide(.refused(problem)) }
    }

    private mutating func showController(_ survey: Survey) -> [ZooKeeperRequest] {
        let znode = survey[paths.controller]
        guard let controlTime else {
            guard let znode, znode.owner == sessionID else { return [] }
            return [.delete(paths.controller, version: znode.version)]
        }
        if znode?.owner == sessionID { return [] }
        if znode != nil { takeovers = min(takeovers + 1, Self.takeoverLimit) }
        if takeovers == Self.takeoverLimit {
            log(
                .error,
                "another broker at this ZooKeeper is an active controller too: their log directories "
                    + "were formatted separately, so they are two clusters with one id")
        }
        let data = BrokerListing.controller(own.member.id, since: controlTime)
        return replacement(of: paths.controller, data, survey)
    }

    // MARK: The node's entry

    /// Makes the entry of this node's id its own. Returns nil if it is, and says what it should.
    mutating func claimEntry(_ survey: Survey) -> [ZooKeeperRequest]? {
        let (path, entry) = (paths.node(own.member.id), survey.entry(of: own.member.id))
        let earlier = rival.take()
        guard let znode = survey[path] else { return creation(of: path, own.data) }
        if znode.owner == sessionID {
            hadEntry = true
            return entry == own ? nil : [.setData(path, own.data, version: znode.version)]
        }
        if let entry, outranks(entry) { return replacement(of: path, own.data, survey) }

        // The session of a process that has died ends within its timeout and a tick, which is at most half of that.
        let since = earlier.flatMap { $0.process == entry?.process ? $0.since : nil } ?? now
        rival = (entry?.process, since)
        let place = entry.map { " on \($0.member.quorum.host)" } ?? ""
        let problem =
            "another process\(place) is broker \(own.member.id) in ZooKeeper, with other log directories"
        if now >= since.adding(milliseconds: 2 * (entry ?? own).timeout) {
            object("\(problem): stop it, or give this one another broker.id")
        } else if question != nil {
            logWait("\(problem); this one waits for the end of its session")
            if case .admission = question {
                question = .admission(now.adding(milliseconds: Self.patience))
            }
        }
        return []
    }

    private func outranks(_ entry: NodeEntry) -> Bool {
        // An earlier session of this process.
        if entry.process == own.process { return true }
        // An earlier process on this disk, which this one has locked.
        if entry.member.isSameDisk(as: own.member), !hadEntry { return true }
        return own.clusterID != nil && entry.clusterID == nil
    }

    // MARK: Writes

    /// Fails if the record has changed since the survey.
    func storing(_ record: ClusterRecord, _ survey: Survey) -> [ZooKeeperRequest] {
        guard let znode = survey[paths.record] else {
            return creation(of: paths.record, record.data, isEphemeral: false)
        }
        return [.setData(paths.record, record.data, version: znode.version)]
    }

    /// Creates the parents first, the chroot among them.
    func creation(of path: String, _ data: Bytes, isEphemeral: Bool = true) -> [ZooKeeperRequest] {
        let parents = path.utf8.indices.dropFirst().filter { path.utf8[$0] == UInt8(ascii: "/") }
            .map {
                ZooKeeperRequest.create(
                    String(decoding: path.utf8[..<$0], as: UTF8.self), .empty, isEphemeral: false)
            }
        return parents + [.create(path, data, isEphemeral: isEphemeral)]
    }

    private func replacement(of path: String, _ data: Bytes, _ survey: Survey) -> [ZooKeeperRequest]
    {
        guard let znode = survey[path] else { return creation(of: path, data) }
        return [.delete(path, version: znode.version), .create(path, data, isEphemeral: true)]
    }
}
